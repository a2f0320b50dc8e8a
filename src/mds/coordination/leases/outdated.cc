#include "mds/coordination/leases/outdated.h"

#include "mds/state/namespace/names.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/txn/stripes_part.h"

namespace trainfs::mds {

namespace {

class Finder {
 public:
  explicit Finder(const View& view) : view_(view) {}

  // An entry comes or goes: the directory's times, too.
  void entry(InodeId directory, const std::string& name) {
    outdated_.names.push_back({directory, name});
    bool again = !outdated_.inodes.empty() && outdated_.inodes.back().inode == directory;
    if (!again) inode(directory);
  }
  void inode(InodeId inode, bool data = false, bool goes = false) {
    outdated_.inodes.push_back({inode, directoriesOf(view_, inode), data, goes});
  }
  // With the directory that names it, the delegation changes by which it is kept: so its data, too.
  void behind(InodeId directory, std::string_view name, bool goes) {
    if (auto node = lookup(view_, directory, name)) inode(node->attributes.inode, true, goes);
  }
  void names(InodeId directory, bool whole) {
    outdated_.names.push_back({directory, {}, whole});
    inode(directory, true);
  }
  Outdated take() { return std::move(outdated_); }

  void operator()(const CreateOp& op) {
    if (!op.unnamed) entry(op.parent, op.name);
  }
  void operator()(const LinkOp& op) {
    entry(op.parent, op.name);
    inode(op.inode);
  }
  void operator()(const UnlinkOp& op) { remove(op.parent, op.name); }
  void operator()(const RmdirOp& op) { remove(op.parent, op.name); }
  void operator()(const RenameOp& op) {
    entry(op.parent, op.name);
    entry(op.newParent, op.newName);
    behind(op.parent, op.name, false);
    behind(op.newParent, op.newName, !op.exchange);
  }
  // To who owns a file the kernel listens only when it looks the name up: by what it heard then it
  // lets callers change modes, or remove names from a sticky directory. Where the names are another
  // MDT's, who has it forgets all that he keeps by this inode, and with that the name.
  void operator()(const SetAttrOp& op) {
    inode(op.inode, (op.mask & (kSetSize | kGrowSize)) != 0);
    if (op.mask & (kSetUid | kSetGid))
      for (auto directory : outdated_.inodes.back().directories)
        outdated_.names.push_back({directory, {}, directory == op.inode});
  }
  void operator()(const SetXattrOp& op) { inode(op.inode, op.name == kLayoutXattr); }
  void operator()(const RemoveXattrOp& op) { inode(op.inode, op.name == kLayoutXattr); }
  void operator()(const auto&) {}  // of writers, whose files nobody else keeps, or the MDS's own

 private:
  void remove(InodeId directory, const std::string& name) {
    entry(directory, name);
    behind(directory, name, true);
  }

  const View& view_;
  Outdated outdated_;
};

}  // namespace

Outdated outdatedBy(const View& view, const Operation& op) {
  Finder finder(view);
  std::visit(finder, op);
  return finder.take();
}

Outdated outdatedBy(const View& view, const Parts& parts) {
  Finder finder(view);
  for (auto& part : parts.entries) finder.entry(part.directory, part.name);
  for (auto& part : parts.inodes) finder.inode(part.inode, true, part.gained.first == kNoInode);
  for (auto& part : parts.stripes) finder.names(part.directory.inode, !hasNamesAfter(part, view));
  for (auto directory : parts.copies) finder.inode(directory, true);
  return finder.take();
}

Outdated outdatedByWriting(const View& view, InodeId file) {
  Finder finder(view);
  finder.inode(file, true);
  return finder.take();
}

InodeId inodeChangedBy(const Operation& op) {
  if (auto* set = std::get_if<SetAttrOp>(&op)) return set->inode;
  if (auto* set = std::get_if<SetXattrOp>(&op)) return set->inode;
  if (auto* remove = std::get_if<RemoveXattrOp>(&op)) return remove->inode;
  if (auto* set = std::get_if<SetLayoutOp>(&op)) return set->inode;
  return kNoInode;
}

InodeId fileHeldBy(const Operation& op) {
  if (auto* set = std::get_if<SetAttrOp>(&op))
    return set->mask & (kSetSizeOrMtime | kGrowSize | kSetFlags) ? set->inode : kNoInode;
  if (auto* xattr = std::get_if<SetXattrOp>(&op))
    return xattr->name == kLayoutXattr ? xattr->inode : kNoInode;
  return kNoInode;
}

}  // namespace trainfs::mds
