#include "mds/maintenance/buckets/origin_scan.h"

#include <algorithm>
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/buckets/key_index.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/paged_scan.h"

namespace trainfs::mds {
namespace {

bool isListed(const BucketFile& file, rpc::bucket::ScanList list) {
  using rpc::bucket::ScanList;
  const auto& record = *file.record;
  return list == ScanList::ALL || (list == ScanList::RELEASED && file.released) ||
         (list == ScanList::DIRTY && record.dirty) ||
         (list == ScanList::RELEASABLE && !file.released && !record.dirty && file.sizeBytes > 0 &&
          isOriginSafe(record, file.sealed));
}

void addToTotals(const BucketFile& file, rpc::bucket::Totals::Builder totals) {
  totals.setFiles(totals.getFiles() + 1);
  totals.setBytes(totals.getBytes() + file.sizeBytes);
  if (file.record->dirty && !file.sealed) {  // a snapshot's file cannot be exported
    totals.setDirtyFiles(totals.getDirtyFiles() + 1);
    totals.setDirtyBytes(totals.getDirtyBytes() + file.sizeBytes);
  }
  if (!file.released) return;
  totals.setReleasedFiles(totals.getReleasedFiles() + 1);
  totals.setReleasedBytes(totals.getReleasedBytes() + file.sizeBytes);
  if (file.sealed) totals.setSealedReleasedFiles(totals.getSealedReleasedFiles() + 1);
}

}  // namespace

OriginPage scanOrigins(const View& view, std::string_view bucket, InodeId after) {
  OriginPage page;
  InodeId last;
  const auto visit = [&](std::string_view key, std::string_view value) {
    last = inodeIn(key);
    const auto record = decodeOrigin(value);
    if (!record || record->origin.bucket != bucket) return;
    if (auto file = findBucketFile(view, last)) page.files.push_back(*std::move(file));
  };
  ScanPage limits(
      {.recordsMax = kOriginsPerPageMax, .bytesMax = kOriginPageBytesMax, .skipsCorrupt = true});
  if (!limits.read(view, originKey(after) + '\0', kOriginsPrefix, visit).empty()) page.next = last;
  return page;
}

OriginPage scanVersion(const View& view, const Origin& origin, InodeId after) {
  constexpr size_t kFilesPerPageMax = 128;  // each origin can take 3 KiB
  OriginPage page;
  const auto inodes = filesOfKey(view, origin, after, kFilesPerPageMax);
  for (const InodeId inode : inodes) {
    auto file = findBucketFile(view, inode);
    if (file && file->record && mayBeSameVersion(file->record->origin, origin))
      page.files.push_back(*std::move(file));
  }
  if (inodes.size() == kFilesPerPageMax) page.next = inodes.back();
  return page;
}

void encode(const OriginPage& page, rpc::bucket::ScanList list, rpc::bucket::Reply::Builder out) {
  const auto selects = [list](const BucketFile& file) { return isListed(file, list); };
  auto files = out.initFiles(std::ranges::count_if(page.files, selects));
  const auto totals = out.initTotals();
  unsigned listed = 0;
  for (const auto& file : page.files) {
    addToTotals(file, totals);
    if (selects(file)) encode(file, files[listed++]);
  }
  out.setNext(page.next.value);
}

}  // namespace trainfs::mds
