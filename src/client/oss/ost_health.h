// What a client has learned about one OST from its reads of replicas: how fast the OST replies, and
// whether reads should avoid it. Any thread. Concurrent updates may overwrite each other, which
// only makes an estimate less exact.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>

namespace trainfs::client {

// Bounds of the time for which a read waits for an OST that makes no progress.
inline constexpr std::chrono::milliseconds kReadTimeoutLeast{50}, kReadTimeoutMost{500};

class OstHealth {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;
  using Duration = std::chrono::nanoseconds;

  // A read that was routed at `routedAt` has succeeded. `disk` is a part of `latency`.
  void succeeded(TimePoint routedAt, TimePoint now, Duration latency, Duration disk);
  // Returns true if the OST was considered healthy until now.
  bool failed(TimePoint routedAt, TimePoint now);
  // The same for a caller that probes in the background. Unless the OST has failed recently, the
  // first probe is due at once.
  bool failedWithEarlyProbe(TimePoint routedAt, TimePoint now);
  void noteLatency(Duration latency);

  // Consecutive failures. Reads avoid the OST unless this is 0.
  uint32_t failures() const { return failures_.load(std::memory_order_relaxed); }
  // One read may find out whether the OST has recovered.
  bool isProbeDue(TimePoint now) const { return now >= probeAt_.load(std::memory_order_relaxed); }
  void postponeProbe(TimePoint now);

  // Four times the usual latency, within the bounds above.
  Duration readTimeout() const;
  // The lowest recent latency without disk time. Unlike the mean, it hardly depends on this
  // client's own queue. Empty if there are too few recent reads.
  std::optional<Duration> baseLatency(TimePoint now) const;
  TimePoint succeededAt() const { return succeededAt_.load(std::memory_order_relaxed); }

 private:
  std::atomic<Duration> mean_{};                   // 0: unknown
  std::atomic<Duration> least_{}, leastBefore_{};  // of this window and the one before
  std::atomic<uint32_t> samples_{0}, failures_{0};
  std::atomic<TimePoint> windowAt_{}, succeededAt_{}, failedAt_{}, probeAt_{};
};

}  // namespace trainfs::client
