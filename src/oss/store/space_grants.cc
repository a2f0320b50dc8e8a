#include "oss/store/space_grants.h"

#include <algorithm>

#include "trainfs/protocol/chain.h"

namespace trainfs::oss {

// Other heads promise the space of the same members, and do not know of these grants. So a head
// promises only a small part of it, which also fits into the reserve that other writes leave alone.
uint64_t SpaceGrants::poolBytes(uint64_t spareBytes, uint64_t totalBytes) {
  return std::min(spareBytes / 16, replicaReserveBytes(totalBytes) / 4);
}

// A holder gets only a part of what is left, so that some stays for newcomers. If it has more than
// its share, it learns only of that share, and keeps the rest while it may rely on earlier replies.
uint64_t SpaceGrants::renew(Holder holder, uint64_t poolBytes, Instant now) {
  const MutexLock lock(mutex_);
  expire(now);
  if (grants_.size() >= kHoldersMax && !grants_.contains(holder)) return 0;
  Grant& grant = grants_[holder];
  const uint64_t othersBytes = grantedBytes_ - grant.bytes;
  const uint64_t shareBytes = std::min({kGrantBytesMax, poolBytes / (2 * grants_.size()),
                                        (poolBytes - std::min(poolBytes, othersBytes)) / 4});
  if (shareBytes >= grant.bytes || now - grant.promisedAt >= kKeptFor - std::chrono::seconds(10)) {
    grant = {shareBytes, now};
    grantedBytes_ = othersBytes + shareBytes;
  }
  return shareBytes;
}

bool SpaceGrants::spend(Holder holder, uint64_t bytes) {
  const MutexLock lock(mutex_);
  const auto found = grants_.find(holder);
  if (found == grants_.end() || found->second.bytes < bytes) return false;
  found->second.bytes -= bytes;
  grantedBytes_ -= bytes;
  return true;
}

uint64_t SpaceGrants::grantedBytes(Instant now) {
  const MutexLock lock(mutex_);
  expire(now);
  return grantedBytes_;
}

void SpaceGrants::expire(Instant now) {
  if (now - expiredAt_ < std::chrono::seconds(1)) return;
  expiredAt_ = now;
  for (auto grant = grants_.begin(); grant != grants_.end();) {
    const bool isOver = now - grant->second.promisedAt >= kKeptFor;
    if (isOver) grantedBytes_ -= grant->second.bytes;
    grant = isOver ? grants_.erase(grant) : std::next(grant);
  }
}

}  // namespace trainfs::oss
