#include "mds/maintenance/buckets/releasable_scan.h"

#include <kj/exception.h>

#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/paged_scan.h"

namespace trainfs::mds {
namespace {

// Without `cleanLayout`, a dirty file becomes clean only by an export, and needs no bit until then.
void addIfResident(const View& view, InodeId inode, std::string_view bucket,
                   ReleasableScan::Page& page) {
  const auto stored = findInode(view, inode);
  if (!stored) return page.gone.push_back(inode);
  if (isReleased(*stored)) return;
  auto file = findBucketFile(view, inode);
  if (!file || !file->record) return page.gone.push_back(inode);  // its bucket was unlinked
  if ((file->record->dirty && file->record->cleanLayout == 0) || file->sizeBytes == 0) return;
  page.resident.push_back(inode);
  if (file->record->origin.bucket == bucket) page.origins.files.push_back(*std::move(file));
}

ReleasableScan::Page readAllOrigins(const View& view, std::string_view bucket, InodeId after) {
  ReleasableScan::Page page{.after = after, .last = after};
  const auto visit = [&](std::string_view key, std::string_view /*value*/) {
    page.last = inodeIn(key);
    addIfResident(view, page.last, bucket, page);
  };
  ScanPage limits(
      {.recordsMax = kOriginsPerPageMax, .bytesMax = kOriginPageBytesMax, .skipsCorrupt = true});
  if (!limits.read(view, originKey(after) + '\0', kOriginsPrefix, visit).empty())
    page.origins.next = page.last;
  return page;
}

ReleasableScan::Page readIndexedOrigins(const View& view, std::string_view bucket,
                                        const std::vector<InodeId>& files, InodeId next) {
  ReleasableScan::Page page{.origins = {.next = next}};
  size_t sizeBytes = 0;
  for (const InodeId inode : files) {
    // `tfs fsck` reports a corrupt record.
    (void)kj::runCatchingExceptions([&] {
      sizeBytes += view.get(originKey(inode)).value_or("").size();
      addIfResident(view, inode, bucket, page);
    });
    if (sizeBytes < kOriginPageBytesMax) continue;
    page.origins.next = inode;
    break;
  }
  page.resident.clear();  // The index has them, unless they have just been released.
  return page;
}

}  // namespace

ReleasableScan::Read ReleasableScan::begin(std::string bucket, InodeId after, kj::TimePoint now) {
  if (after == kNoInode && now >= expiry_) {
    index_.uncover();
    expiry_ = now + kIndexLifetime;
  }
  if (after >= index_.covered()) {
    return [bucket = std::move(bucket), after](const View& view) {
      return readAllOrigins(view, bucket, after);
    };
  }
  auto files = index_.list(after, kOriginsPerPageMax);
  const InodeId next = files.size() == kOriginsPerPageMax ? files.back() : index_.covered();
  return [bucket = std::move(bucket), files = std::move(files), next](const View& view) {
    return readIndexedOrigins(view, bucket, files, next);
  };
}

// A file that the page saw as released keeps its bit, because it may have been restored since. An
// inode number is never used again.
void ReleasableScan::end(const Page& page) {
  for (const InodeId file : page.resident) index_.add(file);
  for (const InodeId file : page.gone) index_.remove(file);
  index_.cover(page.after, page.last);
}

void ReleasableScan::noteRelease(const View& view, InodeId file) {
  if (const auto stored = findIntactInode(view, file); stored && isReleased(*stored))
    index_.remove(file);
}

}  // namespace trainfs::mds
