#include "mds/readers/touch.h"

#include "mds/state/model/keys.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/stored_heat.h"
#include "mds/state/namespace/trash/kept_inodes.h"

namespace trainfs::mds {
namespace {

constexpr size_t kTouchedDepthMax = 256;

void touchEntry(const View& view, InodeId parent, const std::string& name) {
  const auto directory = findInode(view, parent);
  if (!directory || !checkName(name)) return;
  if (const auto entry = findEntry(view, *directory, name)) {
    touchNode(view, entry->record.inode);
    (void)HeatReader(view).find(entry->record.inode);
    (void)isEmpty(view, entry->record.inode);
  }
}

}  // namespace

void touchInode(const View& view, InodeId inode) {
  (void)directoriesOf(view, inode);
  (void)view.hasAny(xattrPrefix(inode));
  (void)view.hasAny(byInodePrefix(Relation::kWriter, inode));
}

void touchNode(const View& view, InodeId inode) {
  touchInode(view, inode);
  if (const auto record = findInode(view, inode)) (void)withAccessTime(view, record->attributes);
}

void touchInodes(const View& view, const std::vector<InodeId>& inodes) {
  for (const InodeId inode : inodes) touchInode(view, inode);
}

void touchPath(const View& view, InodeId inode) {
  for (size_t depth = 0; depth < kTouchedDepthMax; ++depth) {
    touchInode(view, inode);
    const auto record = findInode(view, inode);
    if (!record || inode == kRootInode) return;
    inode = record->parent;
  }
}

void touchOperation(const View& view, const Operation& op) {
  const Footprint footprint = footprintOf(op);
  if (footprint.namesInode()) touchNode(view, footprint.inode());
  for (const auto& entry : footprint.entries()) touchEntry(view, entry.directory, entry.name());
}

// The loop reads little of what a batch creates, and that is next to the newest inodes.
void touchBatch(const View& view, const std::vector<BatchedChange>& changes) {
  for (const auto& change : changes) {
    if (change.removesInode()) touchEntry(view, change.directory, change.name);
    if (change.kind == BatchedChange::Kind::kSetAttr) touchNode(view, change.inode);
    if (change.keepsInode()) touchEntry(view, change.directory, change.name);
    if (change.replaced != kNoInode) touchEntry(view, change.otherDirectory, change.newName);
  }
}

void touchFiles(const View& view, FileCursor files) {
  ScanPage page({.skipsCorrupt = true});
  files.advance(view, page, [&](const InodeRecord& record) {
    (void)isFurtherHolder(view, record.attributes.inode, decodeLayoutOf(record));
  });
}

void touchOwners(const View& view, const std::vector<ObjectId>& objects) {
  for (const auto& object : objects)
    if (!fileOfObject(view, object)) (void)trashKeepsObjects(view, object.inode, object.generation);
}

void touchRecords(const View& view, const std::string& from, size_t count) {
  view.scan(from, "",
            [&](std::string_view /*key*/, std::string_view /*value*/) { return count-- != 0; });
}

}  // namespace trainfs::mds
