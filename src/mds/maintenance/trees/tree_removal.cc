// The walk that empties a directory. It leaves each entry that it may not remove to the caller,
// whose own attempt gets the error.
#include <utility>

#include "mds/maintenance/trees/tree_walk.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/snapshot_pins.h"
#include "protocol/permissions.h"

namespace trainfs::mds {
namespace {

class RemovalWalk final : public TreeWalk {
 public:
  using TreeWalk::TreeWalk;

 private:
  Status admit(Level& top) override {
    return mayEnter(nullptr, top.target) ? Status(Done{}) : Errno(EACCES);
  }

  bool removesSeals() const { return (step_.options & kRemovesSeals) != 0; }

  bool may(const InodeRecord& directory, uint8_t wanted) const {
    if (user_.isBarredFrom(directory.attributes)) return false;
    return (removesSeals() && user_.owns(directory.attributes)) ||
           user_.may(view_, directory, wanted);
  }

  bool mayEnter(const InodeRecord* /*source*/, const InodeRecord& target) const override {
    return !isSealed(target.attributes) && may(target, kMayRead | kMayExecute);
  }

  bool mayRemove(const InodeRecord& directory, const InodeRecord& victim) const {
    return may(directory, kMayWrite | kMayExecute) && mayUnlink(victim, directory, true).ok() &&
           (!isStickyFor(user_, directory.attributes) || user_.owns(victim.attributes));
  }

  void visit(Level& level, const std::string& name, Named /*source*/, Named target) override {
    if (!target.record) return skip(name);
    if (!target.isDirectory()) return removeEntry(level, name, *target.record);
    InodeRecord directory = *std::move(target.record);
    const bool unseals = removesSeals() && isSealed(directory.attributes) &&
                         !isPinned(view_, directory.attributes.inode) &&
                         mayUnseal(directory.attributes, user_.identity.uid, user_.isRestricted);
    if (unseals) directory.attributes.flags &= ~kSealFlags;
    if (!mayEnter(nullptr, directory) || !hasRoomBelow(name)) return skip(name);
    if (unseals)
      add({.kind = TreeAction::kUnseal,
           .directory = level.targetId(),
           .inode = directory.attributes.inode});
    descend({.name = name, .target = std::move(directory)});
  }

  void leave(Level& parent, const Level& level) override {
    if (keysOf(view_, directoryPrefix(level.targetId()), level.changes + 1).size() > level.changes)
      return skip(level.name);
    removeEntry(parent, level.name, level.target);
  }

  void removeEntry(Level& level, const std::string& name, const InodeRecord& victim) {
    if (!mayRemove(level.target, victim)) return skip(name);
    addRemoval(level, name, victim.attributes.inode);
  }
};

}  // namespace

Result<TreePlan> planTreeRemoval(const TreeWalk::Context& context) {
  return RemovalWalk(context).run();
}

}  // namespace trainfs::mds
