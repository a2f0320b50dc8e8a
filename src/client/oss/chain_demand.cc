#include "client/oss/chain_demand.h"

#include <algorithm>

namespace trainfs::client {

void ChainDemand::noteMap(const ClusterMap& map) {
  {
    const MutexLock lock(mutex_);
    if (map.isPartial) {
      auto& known = maps_[map.mdt].known;
      for (const OstAddress& ost : map.osts) known.insert(ost.index);
      for (const ChainRow& row : map.chains) known.insert(row.id.value);
      for (const OstAddress& ost : map.osts) want(0, ost.index);
      for (const ChainRow& row : map.chains) want(0, row.id.value);
    } else {
      maps_.erase(map.mdt);
    }
    anyPartial_ = !maps_.empty();
  }
  changed_.notify_all();
  askFor(0);
}

bool ChainDemand::lacks(uint16_t mdt, uint32_t chain) const {
  const auto map = maps_.find(mdt);
  return map != maps_.end() && !map->second.known.contains(chain);
}

// Returns whether the chain is missing. Beyond the limit, the caller's next attempt asks for it.
bool ChainDemand::want(uint16_t mdt, uint32_t chain) {
  if (!lacks(mdt, chain)) return false;
  auto& wanted = maps_.at(mdt).wanted;
  if (wanted.size() < kChainsPerCallMax) wanted.insert(chain);
  return true;
}

bool ChainDemand::require(uint16_t mdt, ChainId chain) {
  if (!anyPartial_) return true;
  {
    const MutexLock lock(mutex_);
    const bool lacksTag = want(0, chain.value);
    if (!want(mdt, chain.value) && !lacksTag) return true;
  }
  askFor(mdt);
  askFor(0);
  return false;
}

// An MDS that fails between its reply and the update is asked again.
bool ChainDemand::await(uint16_t mdt, ChainId chain, std::chrono::milliseconds timeout) {
  constexpr std::chrono::milliseconds kAskAgainAfter{100};
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (!require(mdt, chain)) {
    if (std::chrono::steady_clock::now() >= deadline) return false;
    MutexLock lock(mutex_);
    if (lacks(mdt, chain.value) || lacks(0, chain.value)) changed_.wait_for(lock, kAskAgainAfter);
  }
  return true;
}

// One call is in flight for each MDT. What is wanted meanwhile goes into the next.
void ChainDemand::askFor(uint16_t mdt) {
  std::vector<uint32_t> chains;
  {
    const MutexLock lock(mutex_);
    const auto found = maps_.find(mdt);
    if (found == maps_.end() || found->second.isAsking) return;
    PartialMap& map = found->second;
    for (const uint32_t chain : std::exchange(map.wanted, {}))
      if (!map.known.contains(chain)) chains.push_back(chain);
    if (chains.empty()) return;
    map.isAsking = true;
  }
  ask_(mdt, std::move(chains), [this, mdt] { noteReply(mdt); });
}

void ChainDemand::noteReply(uint16_t mdt) {
  {
    const MutexLock lock(mutex_);
    if (const auto found = maps_.find(mdt); found != maps_.end()) found->second.isAsking = false;
  }
  askFor(mdt);
}

}  // namespace trainfs::client
