// One call of a DataClient that concerns whole encoded objects. It completes after its last part,
// with the first error of any. Thread-safe.
#pragma once

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <memory>
#include <utility>

#include "client/oss/data_client.h"
#include "client/oss/parity/fragment_source.h"
#include "trainfs/result.h"

namespace trainfs::client {

class EncodedCall {
 public:
  using Clock = std::chrono::steady_clock;

  // Waits end with EIO at the deadline.
  EncodedCall(DataClient::Completion done, Unwanted unwanted, Clock::time_point deadline)
      : done_(std::move(done)), unwanted_(std::move(unwanted)), deadline_(deadline) {}

  const Unwanted& unwanted() const { return unwanted_; }
  // The error with which a part must end instead of going on, or 0.
  int obstacle() const {
    if (const int error = error_; error != 0) return error;
    if (mayHaveChanged(unwanted_)) return EINTR;
    return Clock::now() >= deadline_ ? EIO : 0;
  }

  // Only while another part is unfinished, or before endStart().
  void addPart() { ++parts_; }
  void finishPart(int error) {
    fail(error);
    if (--parts_ == 0) complete();
  }
  void fail(int error) {
    int none = 0;
    if (error != 0) error_.compare_exchange_strong(none, error);
  }
  // The caller's thread has started all parts. The completion never runs on that thread.
  static void endStart(const std::shared_ptr<EncodedCall>& call, FragmentSource& source) {
    if (--call->parts_ == 0) source.after({}, [call](Status) { call->complete(); }, {});
  }

 private:
  void complete() {
    const int error = error_;
    std::exchange(done_, nullptr)(error == 0 ? Status(Done{}) : Status(Errno(error)));
  }

  DataClient::Completion done_;
  const Unwanted unwanted_;
  const Clock::time_point deadline_;
  std::atomic<uint32_t> parts_{1};
  std::atomic<int> error_{0};
};
using EncodedCallPtr = std::shared_ptr<EncodedCall>;

// The error concerns one fragment, so others may still give the result.
constexpr bool isFragmentError(int error) {
  return error == EIO || error == EHOSTDOWN;
}

// The pause after that attempt has found too few members: 20 ms, doubling up to 640 ms.
constexpr std::chrono::milliseconds pauseAfterAttempt(uint32_t attempt) {
  return std::chrono::milliseconds(20U << std::min(attempt, 5U));
}

}  // namespace trainfs::client
