// The space that placement has given away, but that the OSTs' reports do not show yet. Pure: the
// reports and the time come in. See docs/design/placement.md.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <unordered_map>

#include "striping/placement.h"
#include "trainfs/types.h"

namespace trainfs::striping {

// Free bytes above an OST's spill reserve. Each is at most as large as the one before.
struct Headroom {
  uint64_t reported = 0;    // 0 if a writer has just found the OST full
  uint64_t unpromised = 0;  // without what moves have yet to write
  uint64_t expected = 0;    // and without an estimate for new objects; at least half of unpromised
};

// Its memory is limited by the number of OSTs and of the stripes of moves in progress.
class SpaceLedger {
 public:
  using Instant = std::chrono::milliseconds;  // since any fixed moment

  static constexpr uint64_t kNewObjectBytes = 64 * kMiB;  // at most a sixteenth of the OST
  static constexpr Instant kEstimateHalfLife{2000};
  // A move is stored some time after it was placed.
  static constexpr Instant kPromiseMin{2000};

  Headroom headroom(const OstSpace& ost, Instant now);

  // A new object of unknown size, which cannot grow beyond `bytesMax`.
  void expectObject(const OstSpace& ost, uint64_t bytesMax, Instant now);
  // The move of `file` will write so much to the OST.
  void promise(InodeId file, const OstSpace& ost, uint64_t bytes, Instant now);
  void release(InodeId file);
  void releaseEnded(const std::function<bool(InodeId)>& isMoving, Instant now);
  // The OST counts as full until its next report. It sends one at once when it fills up.
  void noteFull(const OstSpace& ost, Instant now);

  // Grows when choices that were derived from headroom() are stale. With n OSTs, that takes at
  // least n / 4 new objects, which spreads the cost of a new Placer.
  uint64_t version() const { return version_; }

 private:
  struct Account {
    uint64_t availableBytes = 0;  // in the last report seen
    uint64_t promisedBytes = 0;
    uint64_t writtenBytes = 0;  // the part of promisedBytes that reports have shown
    uint64_t estimatedBytes = 0;
    uint64_t unnoticedBytes = 0;  // given away since it last raised the version
    Instant decayedAt{};
    std::optional<uint64_t> refutedReport;  // a writer has found the OST full since this one
  };
  struct Promise {
    Instant madeAt{};
    std::map<uint32_t, uint64_t> bytes;  // by OST
  };

  Account& update(const OstSpace& ost, Instant now);
  static Headroom headroomOf(const OstSpace& ost, const Account& account);
  void noteUse(const OstSpace& ost, Account& account, uint64_t expectedBefore);

  std::unordered_map<uint32_t, Account> accounts_;  // by OST
  std::unordered_map<InodeId, Promise> promises_;
  uint64_t version_ = 1;
  size_t objects_ = 0;  // since the version last grew
};

}  // namespace trainfs::striping
