#include "mds/maintenance/trees/tree_plan.h"

#include "mds/maintenance/trees/tree_walk.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/inodes.h"
#include "protocol/permissions.h"

namespace trainfs::mds {
namespace {

// One command does both, so that nobody else can write the directory before it is sealed.
Result<TreePlan> planSealOfTop(const TreeWalk::Context& context) {
  const auto& step = context.step;
  const auto source = loadDirectory(context.view, step.source);
  const auto target = loadDirectory(context.view, step.target);
  if (!source || !target) return Errno(ESTALE);
  if (!target->stripes.empty()) return Errno(EXDEV);
  if (step.mtime.nanoseconds >= kNanosecondsPerSecond) return Errno(EINVAL);
  if (!context.user.may(context.view, *source, kMayRead)) return Errno(EACCES);
  if (!context.user.controls(target->attributes)) return Errno(EPERM);
  TreePlan plan;
  if (context.isBusy(step.target)) plan.busy.insert(step.target);
  if (isSealed(target->attributes)) return plan;
  plan.actions = {{.kind = TreeAction::kTakeAttributes,
                   .source = step.source,
                   .inode = step.target,
                   .mtime = step.mtime},
                  {.kind = TreeAction::kSeal, .inode = step.target}};
  return plan;
}

}  // namespace

Result<TreePlan> planTreeStep(const View& view, const TreeStep& step, const TreeUser& user,
                              const IsBusy& isBusy) {
  const TreeWalk::Context context{view, step, user, isBusy};
  switch (step.work) {
    case TreeWork::kCompare:
      return planTreeComparison(context);
    case TreeWork::kCopy:
      return planTreeCopy(context);
    case TreeWork::kSeal:
      return planTreeSealing(context);
    case TreeWork::kSealTop:
      return planSealOfTop(context);
    case TreeWork::kRemove:
      return planTreeRemoval(context);
  }
  return Errno(EINVAL);
}

}  // namespace trainfs::mds
