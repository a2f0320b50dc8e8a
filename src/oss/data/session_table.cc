#include "oss/data/session_table.h"

#include <algorithm>

namespace trainfs::oss {

void SessionTable::fence(SessionId session, uint32_t epoch) {
  std::lock_guard lock(mutex_);
  ++fenceCount_;
  auto [at, added] = fencedEpoch_.try_emplace(session.value, epoch);
  at->second = std::max(at->second, epoch);
  if (!added) return;
  order_.push_back(session.value);
  if (order_.size() <= kFencesMax) return;
  fencedEpoch_.erase(order_.front());
  order_.pop_front();
}

void SessionTable::clear(uint16_t mdt) {
  std::lock_guard lock(mutex_);
  std::erase_if(fencedEpoch_, [&](auto& fenced) { return SessionId{fenced.first}.mdt() == mdt; });
  std::erase_if(order_, [&](uint64_t session) { return SessionId{session}.mdt() == mdt; });
}

bool SessionTable::isFenced(SessionId session, uint32_t epoch) const {
  std::lock_guard lock(mutex_);
  auto at = fencedEpoch_.find(session.value);
  return at != fencedEpoch_.end() && epoch <= at->second;
}

uint64_t SessionTable::fenceCount() const {
  std::lock_guard lock(mutex_);
  return fenceCount_;
}

}  // namespace trainfs::oss
