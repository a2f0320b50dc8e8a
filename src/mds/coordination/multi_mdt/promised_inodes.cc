#include "mds/coordination/multi_mdt/promised_inodes.h"

#include <kj/debug.h>

#include <algorithm>

namespace trainfs::mds {

PromisedInodes::Hold::~Hold() {
  if (state_ == nullptr) return;
  for (auto inode : inodes_) state_->taken.erase(inode);
  if (!inodes_.empty()) state_->changed.notify();
}

bool PromisedInodes::hasAny(const std::set<InodeId>& inodes) const {
  return std::ranges::any_of(inodes, [&](InodeId inode) { return has(inode); });
}

PromisedInodes::Hold PromisedInodes::take(std::set<InodeId> inodes) {
  for (auto inode : inodes)
    KJ_REQUIRE(state_->taken.insert(inode).second, "an inode is in two prepared transactions",
               inode.value);
  return {state_, std::move(inodes)};
}

}  // namespace trainfs::mds
