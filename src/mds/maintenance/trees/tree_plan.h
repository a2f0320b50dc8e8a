// Plans one step through a tree on a snapshot of the store. Pure.
#pragma once

#include <functional>
#include <map>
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
inline constexpr uint64_t kProvisionalInodes = uint64_t{0xffff} << 48;
constexpr bool isProvisional(InodeId inode) {
  return inode.value >= kProvisionalInodes;
}
// Replaces them. The leader must log the actions before it chooses any other number.
template <typename Action>
void numberNewInodes(std::vector<Action>& actions, const std::function<InodeId()>& newInode) {
  std::map<InodeId, InodeId> numbers;
  for (auto& action : actions) {
    for (InodeId* inode : {&action.directory, &action.inode}) {
      if (!isProvisional(*inode)) continue;
      const auto [known, isFirstUse] = numbers.try_emplace(*inode);
      if (isFirstUse) known->second = newInode();
      *inode = known->second;
    }
  }
}

}  // namespace trainfs::mds
