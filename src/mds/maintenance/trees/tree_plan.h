// Plans one step through a tree on a snapshot of the store. Pure.
#pragma once

#include <functional>
#include <set>
#include <vector>

#include "mds/maintenance/trees/tree_user.h"
#include "trainfs/protocol/tree_step.h"
#include "trainfs/result.h"

namespace trainfs::mds {

struct TreePlan {
  TreePage page;  // the reply, once all actions have been applied
  std::vector<TreeAction> actions;
  std::set<InodeId> busy;  // the plan is void while there are any
};

// True if the store may lag behind the inode, or another MDT is about to change it.
using IsBusy = std::function<bool(InodeId)>;

// EXDEV: a top directory is striped. ESTALE: it is gone. EACCES, EPERM: the user may not use it.
// EINVAL: the step is malformed.
Result<TreePlan> planTreeStep(const View& view, const TreeStep& step, const TreeUser& user,
                              const IsBusy& isBusy);

// A plan gives its new inodes provisional numbers, which belong to no MDT.
constexpr bool isProvisional(InodeId inode) {
  return inode.birthMdt() == 0xffff;
}
// Replaces them. The leader must log the actions before it chooses any other number.
void numberNewInodes(std::vector<TreeAction>& actions, const std::function<InodeId()>& newInode);

}  // namespace trainfs::mds
