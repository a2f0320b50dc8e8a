#include "mds/state/namespace/buckets/imports.h"

#include <algorithm>
#include <set>

#include "mds/state/model/seals.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

constexpr int kRemovalDepthMax = 8192;

// Where another MDT has a part of the path, the caller's check has to do.
bool isWithinRemoval(const View& view, InodeId parent, const RemoveImportedOp& op) {
  InodeId above = parent;
  for (int depth = 0; above != op.within; ++depth) {
    if (above == kRootInode || depth == kRemovalDepthMax) return false;
    if (above.birthMdt() != mdtIndex(view)) return std::ranges::count(op.parents, parent) != 0;
    const auto directory = findInode(view, above);
    if (!directory) return false;
    above = directory->parent;
  }
  return true;
}

}  // namespace

ImportTarget importTarget(const View& view, const InodeRecord& directory, std::string_view name,
                          const Origin& origin) {
  const auto entry = findEntry(view, directory, name);
  if (!entry) return {};
  const InodeId inode = entry->record.inode;
  const auto record = findOrigin(view, inode);
  if (!record || record->origin.bucket != origin.bucket || record->origin.key != origin.key)
    return {ImportTarget::kTaken, inode};
  if (record->origin == origin) return {ImportTarget::kCurrent, inode};
  if (record->isKept() && hasSafeBuckets(view)) return {ImportTarget::kTaken, inode};
  // A released file is clean while its writer waits for the restore.
  const bool isClean = !record->dirty && !isChanging(view, inode);
  return {isClean ? ImportTarget::kOutdated : ImportTarget::kTaken, inode};
}

Status mayRemoveImported(const View& view, const InodeRecord& file, const Origin& origin,
                         bool onlyReleased) {
  const InodeId inode = file.attributes.inode;
  const auto record = findOrigin(view, inode);
  if (!file.isRegular() || !record || record->origin != origin) return Errno(ESTALE);
  if (isSealed(file.attributes)) return Errno(EROFS);
  if (isChanging(view, inode)) return Errno(EBUSY);
  if (onlyReleased) return isReleased(file) ? Status(Done{}) : Errno(ESTALE);
  // A user who has made a hard link means to keep the file.
  if (record->dirty || file.attributes.links > 1) return Errno(EBUSY);
  return Done{};
}

Status checkRemovalGuards(const View& view, const InodeRecord& file, const RemoveImportedOp& op) {
  const InodeId inode = file.attributes.inode;
  if (!op.onlyReleased) {
    const auto record = findOrigin(view, inode);
    return record && !record->isKept() ? Status(Done{}) : Errno(EBUSY);
  }
  if (op.within == kRootInode) return Done{};
  if (op.within == kNoInode) return hasSafeBuckets(view) ? Errno(EACCES) : Status(Done{});
  std::set<InodeId> parents{file.parent};
  view.forEach(linksPrefix(inode), [&](std::string_view key, std::string_view /*value*/) {
    parents.insert(placeOfLink(key).parent);
  });
  for (const InodeId parent : parents)
    if (!isWithinRemoval(view, parent, op)) return Errno(EACCES);
  return Done{};
}

std::vector<BucketLink> bucketLinks(const View& view) {
  std::vector<BucketLink> links;
  view.forEach(kBucketLinksPrefix, [&](std::string_view /*key*/, std::string_view value) {
    if (auto link = decodeBucketLink(value)) links.push_back(*std::move(link));
  });
  return links;
}

}  // namespace trainfs::mds
