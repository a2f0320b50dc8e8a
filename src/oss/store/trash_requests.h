// Decides whether a write that lacks space on one OST fails, or is repeated while the MDTs purge
// their trash. See "Expiry and space" in docs/design/trash.md. Thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "oss/store/listeners.h"
#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class TrashRequests {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  // Writes wait this long for an MDT that is unreachable, as in a failover.
  static constexpr std::chrono::seconds kSilenceMax{30};
  // An MDT's reply that it can free nothing counts at least this long.
  static constexpr std::chrono::milliseconds kExhaustedMin{100};

  // A write to the chain lacks space. True: the writer should repeat it, and take() has the chain.
  bool shouldRetry(ChainId chain, Instant now) EXCLUDES(mutex_);

  void noteRenewal(uint16_t mdt, bool hasTrash, Instant now) EXCLUDES(mutex_);
  // The chains for which that MDT has to be asked.
  std::vector<uint32_t> take(uint16_t mdt) EXCLUDES(mutex_);
  // The MDT can free nothing for the chain.
  void noteExhausted(uint16_t mdt, ChainId chain, Instant now) EXCLUDES(mutex_);

  Listeners wanted;  // take() has something new

 private:
  struct Mdt {
    Instant renewedAt;
    std::set<uint32_t> wanted;
  };
  struct Shortage {
    Instant retryingSince, refusedAt;
    bool hasFailed = false;                      // the last write was not repeated
    std::map<uint16_t, Instant> exhaustedUntil;  // by MDT
  };

  Shortage& shortageOf(ChainId chain, Instant now) REQUIRES(mutex_);

  Mutex mutex_;
  std::map<uint16_t, Mdt> mdts_ GUARDED_BY(mutex_);  // those that have a trash
  std::map<ChainId, Shortage> shortages_ GUARDED_BY(mutex_);
  Instant prunedAt_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::oss
