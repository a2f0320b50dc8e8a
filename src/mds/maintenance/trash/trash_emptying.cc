// The walk that purges what a user names. The record of a directory stays while there are others
// below it, because their paths lead through it.
#include "mds/maintenance/trash/trash_walk.h"
#include "striping/directory_stripes.h"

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
    const bool destroys = user_.mayDestroy(file.name);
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
    const auto stripes = own->source ? own->source->record.stripes : DirectoryStripes{};
    for (const uint16_t mdt : striping::mdtsOf(stripes, inode)) {
      if (mdt == mdt_ && inode.birthMdt() == mdt_) continue;  // apply() checks that
      if (mdt == mdt_ && hasChanges()) return Next::kStop;
      const auto facts = factsOf(mdt, inode);
      if (!facts) return Next::kStop;
      if (facts->hasNames) return Next::kGoOn;
    }
    purge(directory, TrashAction::kPurgeIfEmpty);
    return Next::kGoOn;
  }

  void purge(const Removed& removed, TrashAction::Kind kind) {
    const TrashAction action{.kind = kind, .removed = removed.id};
    plan_.actions.push_back(action);
    if (const uint16_t mdt = removed.name.inode.birthMdt(); mdt != mdt_)
      plan_.purgesElsewhere[mdt].push_back(action);
    plan_.page.done += countsOf(removed.name);
  }
};

}  // namespace

Result<TrashPlan> planTrashEmptying(const TrashWalk::Context& context) {
  return TrashEmptying(context).run();
}

}  // namespace trainfs::mds
