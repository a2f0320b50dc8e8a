#include "mds/coordination/leases/rename_guards.h"

#include <algorithm>
#include "mds/state/namespace/inodes.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

void RenameGuards::add(const std::string* clientName, InodeId inode) {
  if (!guards_.contains(inode)) tree_.add(inode);
  guards_[inode].clients.insert(clientName);
  guards_[inode].refused.clear();
}

void RenameGuards::remove(const std::string* clientName, InodeId inode) {
  const auto found = guards_.find(inode);
  if (found == guards_.end()) return;
  found->second.clients.erase(clientName);
  if (!found->second.clients.empty()) return;
  guards_.erase(found);
  tree_.remove(inode);
}

bool RenameGuards::hasName(InodeId inode) const {
  const auto record = findIntactInode(*store_.snapshot(), inode);
  return record && record->attributes.links != 0;
}

bool RenameGuards::Guard::isOfOthers(const std::string& clientName) const {
  return std::ranges::any_of(clients, [&](const auto* each) { return *each != clientName; });
}

bool RenameGuards::refusesRenameOf(InodeId file, const std::string& clientName) const {
  const auto found = guards_.find(file);
  return found != guards_.end() && !found->second.refused.contains(file) &&
         found->second.isOfOthers(clientName) && hasName(file);
}

bool RenameGuards::admitRename(InodeId top, const std::string& clientName) {
  bool isAdmitted = true;
  const auto inodes = tree_.within(top);
  for (const InodeId inode : inodes) {
    Guard& guard = guards_.at(inode);
    const bool isOthers = guard.isOfOthers(clientName);
    if (!guard.refused.insert(top).second || !isAdmitted || !isOthers || !hasName(inode)) continue;
    isAdmitted = false;
    spdlog::warn(
        "the rename of inode {:#x} by {} fails once with EIO: {} may have lost changes of inode "
        "{:#x} in that tree; check the files, then repeat the rename",
        top.value, clientName, **guard.clients.begin(), inode.value);
  }
  if (!isAdmitted) return false;
  for (const InodeId inode : inodes) {
    guards_.erase(inode);
    tree_.remove(inode);
  }
  return true;
}

}  // namespace trainfs::mds
