#include "fuse_client/kernel/wanted_mdts.h"

#include <algorithm>

namespace trainfs::client {

void WantedMdts::want(int caller, InodeId parent, uint16_t mdt) {
  std::lock_guard lock(mutex_);
  std::erase_if(wanted_, [&](auto& each) { return each.caller == caller; });
  if (wanted_.size() == kWantedMax) wanted_.pop_front();
  wanted_.push_back({caller, parent, mdt});
}

uint16_t WantedMdts::take(int caller, InodeId parent, uint16_t otherwise) {
  std::lock_guard lock(mutex_);
  auto found = std::ranges::find_if(
      wanted_, [&](auto& each) { return each.caller == caller && each.parent == parent; });
  if (found == wanted_.end()) return otherwise;
  auto mdt = found->mdt;
  wanted_.erase(found);
  return mdt;
}

}  // namespace trainfs::client
