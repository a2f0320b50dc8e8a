#include "client/cache/quota_rooms.h"

#include <algorithm>
#include <utility>

namespace trainfs::client {

namespace {

constexpr uint64_t kUnlimited = UINT64_MAX;

}  // namespace

QuotaRooms::Verdict QuotaRooms::take(Taken& file, const Owners& owners, uint64_t bytes,
                                     Claim& claim) {
  if (count_.load(std::memory_order_relaxed) == 0) return Verdict::kTaken;
  std::lock_guard lock(mutex_);
  if (file.owners != owners) giveBack(file, file.bytes);
  auto found = limited_.find(owners);
  if (found == limited_.end()) return Verdict::kTaken;
  auto& [room, taken, takes] = found->second;
  if (bytes != 0 && (taken > room || bytes > room - taken)) {
    const auto before = std::exchange(claim.takesWhenAsked, takes);
    if (!before) return Verdict::kAskMds;
    if (bytes > room) return Verdict::kExceeded;
    claim.wasIdle = *before == takes;
    const bool overdraws = claim.wasIdle ? ++claim.idleRounds > kIdleRoundsMax
                                         : ++claim.lostGrants > kLostGrantsMax && taken <= room;
    if (!overdraws) return Verdict::kAskMds;
  }
  if (bytes != 0) ++takes;
  taken += bytes;
  file.owners = owners;
  file.bytes += bytes;
  file.totalBytes += bytes;
  return Verdict::kTaken;
}

void QuotaRooms::told(Taken& file, const Owners& owners, uint64_t upTo, uint64_t room) {
  if (room == kUnlimited && count_.load(std::memory_order_relaxed) == 0) return;
  std::lock_guard lock(mutex_);
  giveBack(file, file.bytes - std::min(file.bytes, file.totalBytes - upTo));
  if (room == kUnlimited)
    limited_.erase(owners);
  else
    limited_[owners].room = room;
  count_.store(limited_.size(), std::memory_order_relaxed);
}

void QuotaRooms::limit(const Owners& owners, uint64_t room) {
  if (room == kUnlimited) return;
  std::lock_guard lock(mutex_);
  auto& known = limited_.try_emplace(owners, Room{.room = room}).first->second;
  known.room = std::min(known.room, room);
  count_.store(limited_.size(), std::memory_order_relaxed);
}

void QuotaRooms::drop(Taken& file) {
  if (file.bytes == 0) return;
  std::lock_guard lock(mutex_);
  giveBack(file, file.bytes);
}

// The owners may have been without a limit for a while, and all that was taken forgotten.
void QuotaRooms::giveBack(Taken& file, uint64_t bytes) {
  bytes = std::min(bytes, file.bytes);
  file.bytes -= bytes;
  if (auto found = limited_.find(file.owners); found != limited_.end())
    found->second.taken -= std::min(found->second.taken, bytes);
}

}  // namespace trainfs::client
