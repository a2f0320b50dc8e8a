#include "mds/state/accounting/unlogged_trees.h"

#include <algorithm>
#include <optional>

#include "mds/state/model/keys.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {
namespace {

// These limit the work for one record. Beyond them, changes are logged.
constexpr size_t kUnloggedDepthMax = 256, kUnloggedLinksMax = 16;

bool isUnchargedRecord(const std::optional<InodeRecord>& record) {
  return record && (record->attributes.flags & kUncharged) != 0;
}

// Also true if another MDT has the directory's name.
bool mayHoldSnapshots(const View& view, const InodeRecord& directory) {
  if (directory.attributes.inode == kRootInode) return false;
  const auto parent = findIntactInode(view, directory.parent);
  if (!parent) return true;
  const auto place = EntryPlace::fromCookie(directory.place);
  return isSnapshotsEntry(*parent, kSnapshotsName) &&
         place.hash == nameHash(parent->hashSeed, kSnapshotsName);
}

// `mayBeTop`: the entry is a directory, so `directory` itself may be the `.snapshots`.
bool leadsUpToSnapshots(const View& view, InodeId directory, bool mayBeTop) {
  for (size_t depth = 0; depth < kUnloggedDepthMax; ++depth) {
    const auto record = findIntactInode(view, directory);
    if (!record) return true;
    if (!isUnchargedRecord(record))
      return (mayBeTop || depth > 0) && mayHoldSnapshots(view, *record);
    if (directory == kRootInode) return false;
    directory = record->parent;
  }
  return false;
}

}  // namespace

bool isInUnloggedTree(const View& view, InodeId inode) {
  const auto record = findIntactInode(view, inode);
  if (!record || !isUnchargedRecord(record)) return false;
  if (!leadsUpToSnapshots(view, record->parent, record->isDirectory())) return false;
  if (record->isDirectory() || record->attributes.links < 2) return true;
  const auto leadsUp = [&](const std::string& key) {
    return leadsUpToSnapshots(view, placeOfLink(key).parent, false);
  };
  return record->attributes.links <= kUnloggedLinksMax &&
         std::ranges::all_of(keysOf(view, linksPrefix(inode), kUnloggedLinksMax), leadsUp);
}

bool hasUnchargedMark(const View& view, InodeId inode) {
  return isUnchargedRecord(findIntactInode(view, inode));
}

}  // namespace trainfs::mds
