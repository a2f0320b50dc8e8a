#include "oss/store/trash_requests.h"

#include <algorithm>
#include <utility>

namespace trainfs::oss {
namespace {

// Both are several times as long as a client's longest pause between two attempts.
constexpr std::chrono::seconds kExhaustedMax{2}, kShortageGapMax{3};

}  // namespace

TrashRequests::Shortage& TrashRequests::shortageOf(ChainId chain, Instant now) {
  if (now - prunedAt_ > kShortageGapMax) {
    prunedAt_ = now;
    std::erase_if(shortages_, [now](const auto& each) {
      return now - each.second.refusedAt > kShortageGapMax;
    });
  }
  Shortage& shortage = shortages_.try_emplace(chain, Shortage{.retryingSince = now}).first->second;
  shortage.refusedAt = now;
  return shortage;
}

bool TrashRequests::shouldRetry(ChainId chain, Instant now) {
  bool retries = false, isNew = false;
  {
    const MutexLock lock(mutex_);
    if (mdts_.empty()) return false;
    Shortage& shortage = shortageOf(chain, now);
    for (auto& [index, mdt] : mdts_) {
      if (now - mdt.renewedAt > kSilenceMax || now < shortage.exhaustedUntil[index]) continue;
      retries = true;
      isNew |= mdt.wanted.insert(chain.value).second;
    }
    if (std::exchange(shortage.hasFailed, !retries)) shortage.retryingSince = now;
    // The application may remove files now, and write again.
    if (!retries)
      for (auto& [index, until] : shortage.exhaustedUntil)
        until = std::min(until, now + kExhaustedMin);
  }
  if (isNew) wanted.notify();
  return retries;
}

void TrashRequests::noteRenewal(uint16_t mdt, bool hasTrash, Instant now) {
  const MutexLock lock(mutex_);
  if (hasTrash)
    mdts_[mdt].renewedAt = now;
  else
    mdts_.erase(mdt);
}

std::vector<uint32_t> TrashRequests::take(uint16_t mdt) {
  const MutexLock lock(mutex_);
  const auto found = mdts_.find(mdt);
  if (found == mdts_.end()) return {};
  const auto chains = std::exchange(found->second.wanted, {});
  return {chains.begin(), chains.end()};
}

// A client pauses for about as long as it has been retrying. The reply must outlast that pause.
void TrashRequests::noteExhausted(uint16_t mdt, ChainId chain, Instant now) {
  const MutexLock lock(mutex_);
  if (const auto asked = mdts_.find(mdt); asked != mdts_.end())
    asked->second.wanted.erase(chain.value);
  const auto found = shortages_.find(chain);
  if (found == shortages_.end()) return;
  Shortage& shortage = found->second;
  shortage.exhaustedUntil[mdt] =
      now + std::min<Instant::duration>(kExhaustedMin + (2 * (now - shortage.retryingSince)),
                                        kExhaustedMax);
}

}  // namespace trainfs::oss
