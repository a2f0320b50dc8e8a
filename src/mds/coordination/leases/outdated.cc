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
  // To who owns a file the kernel listens only when it looks the name up: by what it heard then it
  // lets callers change modes, or remove names from a sticky directory. Where the names are another
  // MDT's, who has it forgets all that he keeps by this inode, and with that the name.
  void ownerOfLast() {
    const auto& changed = outdated_.inodes.back();
    for (auto directory : changed.directories)
      outdated_.names.push_back({directory, {}, directory == changed.inode});
  }
  Outdated take() { return std::move(outdated_); }

 private:
  const View& view_;
  Outdated outdated_;
};

}  // namespace

Outdated outdatedBy(const View& view, const Operation& op) {
  using enum Footprint::Effect;
  const Footprint footprint = footprintOf(op);
  if (footprint.hasAny(kByService)) return {};
  Finder finder(view);
  for (auto& entry : footprint.changedEntries()) finder.entry(entry.directory, entry.name());
  for (auto& entry : footprint.changedEntries())
    if (entry.losesInode())
      finder.behind(entry.directory, entry.name(), entry.before == TouchedEntry::Old::kUnlinked);
  if (footprint.hasAny(kAttributes | kLinkCount)) {
    finder.inode(footprint.inode(), footprint.hasAny(kSize | kLayout | kLayoutRemoval));
    if (footprint.hasAny(kOwner)) finder.ownerOfLast();
  }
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
  return footprintOf(op).inodeIf(Footprint::kAttributes);
}

InodeId fileHeldBy(const Operation& op) {
  using enum Footprint::Effect;
  return footprintOf(op).inodeIf(kSize | kMtime | kFlags | kLayout);
}

}  // namespace trainfs::mds
