// The walk that lists the trash.
#include "mds/maintenance/trash/trash_walk.h"

namespace trainfs::mds {
namespace {

class TrashListing final : public TrashWalk {
 public:
  using TrashWalk::TrashWalk;

 private:
  Next visitFile(Level& /*level*/, const Removed& file) override { return list(file); }

  // A restored directory matters only to a caller who names it, and may be repeating a restore.
  Next leaveRemoved(const Removed& directory) override {
    if (directory.name.kind == RemovedName::kRestored && directory.path != request_.path)
      return Next::kGoOn;
    return list(directory);
  }

  Next list(const Removed& removed) {
    const auto& name = removed.name;
    addTrashLine(plan_.page, request_,
                 {.removal = name.removal,
                  .uid = name.remover.uid,
                  .node = name.node.substr(0, kTrashNodeBytesMax),
                  .firstNs = removed.id.timeNs,
                  .lastNs = removed.id.timeNs,
                  .counts = countsOf(name),
                  .path = removed.path,
                  .type = name.type});
    return Next::kGoOn;
  }
};

}  // namespace

Result<TrashPlan> planTrashListing(const TrashWalk::Context& context) {
  return TrashListing(context).run();
}

}  // namespace trainfs::mds
