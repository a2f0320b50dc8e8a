#include "mds/server/keys/refused_keys.h"

#include <utility>

namespace trainfs::mds {

void RefusedKeys::note(const std::string& host, const auth::KeyInfo& key, const std::string& reason,
                       Clock::time_point now) {
  const MutexLock lock(mutex_);
  if (now >= nextSweep_) forgetOld(now);
  std::tuple peer(key.id, key.generation, host);
  if (entries_.size() >= kPeersMax && !entries_.contains(peer)) return;
  entries_[std::move(peer)] = {host, key.name, reason, key.id, key.generation, key.role, now};
}

std::vector<RefusedKeys::Entry> RefusedKeys::recent(Clock::time_point now) {
  const MutexLock lock(mutex_);
  forgetOld(now);
  std::vector<Entry> all;
  for (const auto& [peer, entry] : entries_) all.push_back(entry);
  return all;
}

void RefusedKeys::forgetOld(Clock::time_point now) {
  nextSweep_ = now + std::chrono::seconds(1);
  std::erase_if(entries_, [now](const auto& each) { return now - each.second.last > kListedFor; });
}

}  // namespace trainfs::mds
