// What one MDS session allows the client to buffer: the MDS's consent, and the space grants of the
// chains (docs/design/write-behind.md). An eviction ends all of it. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "client/oss/data_client.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class WriteSession {
 public:
  using Clock = std::chrono::steady_clock;

  std::atomic<uint64_t> id{0};  // 0: it is not open yet
  std::atomic<bool> lost{false};
  // The MDS has stored that other clients must wait for this session's buffered writes.
  std::atomic<bool> hasConsent{false};

  // True: the caller requests the consent now, and calls endConsentRequest() after the reply.
  bool beginConsentRequest() EXCLUDES(mutex_);
  void endConsentRequest(bool given) EXCLUDES(mutex_);

  struct Charge {
    ChainId chain;
    uint64_t bytes = 0;
    size_t buffers = 0;
  };
  // Takes all or nothing. No chain gets more than `buffersMax`.
  bool charge(std::span<const Charge> charges, size_t buffersMax) EXCLUDES(mutex_);
  // The write has ended, or will not be sent.
  void discharge(const Charge& charge) EXCLUDES(mutex_);

  // The grants that the replies to one write bring.
  struct Renewal {
    struct Grant {
      ChainId chain;
      uint64_t spentBytes = 0;  // the OST had seen at least these when it replied
      uint64_t bytes = 0;
    };
    Clock::time_point sentAt = Clock::now();
    std::vector<Grant> grants;
  };
  // Makes the pieces request grants. `chargedBytes` is the charge of the write itself, if it has
  // one piece. Pass the result to endRenewal() after the write, even if that has failed.
  std::shared_ptr<Renewal> beginRenewal(std::span<WritePiece> pieces, uint64_t chargedBytes = 0)
      EXCLUDES(mutex_);
  void endRenewal(const Renewal& renewal) EXCLUDES(mutex_);

 private:
  // The byte counts run from the start of the session, so replies may arrive in any order.
  struct Chain {
    uint64_t chargedBytes = 0, dischargedBytes = 0, limitBytes = 0;
    Clock::time_point validUntil;
    size_t buffers = 0;
  };

  Mutex mutex_;
  Clock::time_point nextConsentRequest_ GUARDED_BY(mutex_);
  std::map<ChainId, Chain> chains_ GUARDED_BY(mutex_);  // at most those of the cluster map
};

}  // namespace trainfs::client
