// The walk that purges what a user names. The record of a directory stays while there are others
// below it, because their paths lead through it.
#include <set>
#include <string>
#include <vector>

#include "mds/maintenance/trash/trash_walk.h"
#include "mds/state/model/trash_keys.h"

namespace trainfs::mds {
namespace {

class TrashEmptying final : public TrashWalk {
 public:
  using TrashWalk::TrashWalk;

 private:
  Next visitFile(Level& /*level*/, const Removed& file) override {
    const InodeId inode = file.name.inode;
    const auto facts = factsOf(inode.birthMdt(), inode);
    if (!facts) return Next::kStop;
    const bool destroys = facts->source && user_.mayDestroy(file.name, *facts->source);
    if (const auto& source = facts->source) {
      if (source->isLinked || source->isOpen || source->wasRestored ||
          (source->references > 1 && !destroys))
        notice(TrashNotice::kStillLinked, file.path);
      else if (facts->isShared)
        notice(TrashNotice::kStillShared, file.path);
    }
    purge(file, destroys ? TrashAction::kDestroy : TrashAction::kPurge);
    return Next::kGoOn;
  }

  Next leaveRemoved(const Removed& directory) override {
    const InodeId inode = directory.name.inode;
    const auto own = factsOf(inode.birthMdt(), inode);
    if (!own) return Next::kStop;
    const auto mdts =
        own->source ? trashMdtsOf(own->source->record) : std::vector<uint16_t>{inode.birthMdt()};
    for (const uint16_t mdt : mdts) {
      const auto facts = factsOf(mdt, inode);
      if (!facts) return Next::kStop;
      if (mdt == mdt_ ? keepsNames(inode) : facts->hasNames) return Next::kGoOn;
    }
    purge(directory, TrashAction::kPurgeIfEmpty);
    return Next::kGoOn;
  }

  // After the purges of this round.
  bool keepsNames(InodeId directory) const {
    const auto prefix = removedNamesPrefix(directory);
    bool keeps = false;
    view_.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
      const auto name = decodeRemovedName(value);
      keeps = name && name->isEntry() && !purgedKeys_.contains(std::string(key));
      return !keeps;
    });
    return keeps;
  }

  void purge(const Removed& removed, TrashAction::Kind kind) {
    const TrashAction action{.kind = kind, .removed = removed.id};
    plan_.actions.push_back(action);
    if (const uint16_t mdt = removed.name.inode.birthMdt(); mdt != mdt_)
      plan_.purgesElsewhere[mdt].push_back(action);
    plan_.page.done += countsOf(removed.name);
    purgedKeys_.insert(removedNameKey(removed.id));
  }

  std::set<std::string> purgedKeys_;
};

}  // namespace

Result<TrashPlan> planTrashEmptying(const TrashWalk::Context& context) {
  return TrashEmptying(context).run();
}

}  // namespace trainfs::mds
