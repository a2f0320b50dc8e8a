// How much this client may still write before it asks the MDS again, for each owner of files whose
// bytes are limited: the MDS's last word, less what was written since and is not reported yet. All
// files of the same user, group and project share it. Any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <compare>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>

#include "trainfs/types.h"

namespace trainfs::client {

class QuotaRooms {
 public:
  struct Owners {
    uint32_t uid = 0, gid = 0, project = 0;
    friend auto operator<=>(const Owners&, const Owners&) = default;
  };
  static Owners ownersOf(const Attributes& file) { return {file.uid, file.gid, file.project}; }

  // What was written into one file and not reported. The file's owner looks after it, under a lock
  // of his own.
  struct Taken {
    Owners owners;
    uint64_t bytes = 0;
    // All that was ever taken, and its value when the last usage that was sent was measured.
    uint64_t totalBytes = 0, sentUpTo = 0;
  };
  // What one write remembers between its attempts.
  struct Claim {
    std::optional<uint64_t> takesWhenAsked;
    uint32_t lostGrants = 0;
    uint32_t idleRounds = 0;  // in which writes in flight have held the grant
    bool wasIdle = false;     // the last round

    // Before the next request. All pauses add up to a second.
    std::chrono::milliseconds pause() const {
      return std::chrono::milliseconds(!wasIdle || idleRounds < 2 ? 0 : 1 << (idleRounds - 1));
    }
  };
  enum class Verdict : uint8_t { kTaken, kAskMds, kExceeded };

  static constexpr uint32_t kLostGrantsMax = 3, kIdleRoundsMax = 10;

  // A write is refused only if a new grant is too small for it alone. While others use the grant,
  // it asks again. So that it cannot starve, it overdraws the grant after kIdleRoundsMax rounds, or
  // after losing kLostGrantsMax grants if no other write has overdrawn this one.
  Verdict take(Taken& file, const Owners& owners, uint64_t bytes, Claim& claim);
  // The answer to a report whose usage was measured when totalBytes was `upTo`; 0 if it had none.
  void told(Taken& file, const Owners& owners, uint64_t upTo, uint64_t room);
  // For a room that may be older than the present one.
  void limit(const Owners& owners, uint64_t room);
  // Nothing of it will be reported any more.
  void drop(Taken& file);

 private:
  struct Room {
    uint64_t room = 0, taken = 0;
    uint64_t takes = 0;  // counts the writes that have taken any bytes
  };
  void giveBack(Taken& file, uint64_t bytes);  // mutex held

  std::atomic<size_t> count_{0};  // of limited_
  std::mutex mutex_;
  std::map<Owners, Room> limited_;
};

}  // namespace trainfs::client
