#include "client/oss/ost_health.h"

#include <algorithm>

namespace trainfs::client {

namespace {

constexpr auto kRelaxed = std::memory_order_relaxed;
constexpr std::chrono::milliseconds kFirstReadTimeout{200};  // includes connecting
constexpr std::chrono::seconds kLatencyWindow{5};
constexpr uint32_t kLatencySamplesLeast = 8;
// The time between probes doubles with each failure, up to 8 s.
constexpr std::chrono::seconds kProbeIntervalLeast{1};
constexpr uint32_t kOstFailuresMax = 4;
constexpr std::chrono::seconds kEarlyProbeIntervalLeast{5};

}  // namespace

void OstHealth::succeeded(TimePoint routedAt, TimePoint now, Duration latency, Duration disk) {
  succeededAt_.store(now, kRelaxed);
  // A read that was in flight during the failure does not show that the OST has recovered.
  if (failures() != 0 && routedAt > failedAt_.load(kRelaxed)) failures_.store(0, kRelaxed);
  noteLatency(latency);

  const Duration base = latency - std::min(disk, latency);
  const Duration age = now - windowAt_.load(kRelaxed);
  if (age >= kLatencyWindow) {
    const bool gap = age >= 2 * kLatencyWindow;
    leastBefore_.store(gap ? base : least_.load(kRelaxed), kRelaxed);
    least_.store(base, kRelaxed);
    windowAt_.store(now, kRelaxed);
    if (gap) samples_.store(0, kRelaxed);
  } else if (base < least_.load(kRelaxed)) {
    least_.store(base, kRelaxed);
  }
  if (samples_.load(kRelaxed) < kLatencySamplesLeast) samples_.fetch_add(1, kRelaxed);
}

bool OstHealth::failed(TimePoint routedAt, TimePoint now) {
  const uint32_t before = failures();
  // Reads that were in flight together count as one failure.
  if (before != 0 && routedAt <= failedAt_.load(kRelaxed)) return false;
  failedAt_.store(now, kRelaxed);
  failures_.store(std::min(before + 1, kOstFailuresMax), kRelaxed);
  postponeProbe(now);
  return before == 0;
}

// A probe may succeed from the page cache of a hung disk, so it must not come early each time.
bool OstHealth::failedWithEarlyProbe(TimePoint routedAt, TimePoint now) {
  const bool isRare = now - failedAt_.load(kRelaxed) >= kEarlyProbeIntervalLeast;
  const bool wasHealthy = failed(routedAt, now);
  if (wasHealthy && isRare) probeAt_.store(now, kRelaxed);
  return wasHealthy;
}

void OstHealth::noteLatency(Duration latency) {
  constexpr int kWeight = 8;
  latency = std::min<Duration>(latency, kReadTimeoutMost);
  const Duration mean = mean_.load(kRelaxed);
  mean_.store(mean == Duration::zero() ? latency : mean + (latency - mean) / kWeight, kRelaxed);
}

void OstHealth::postponeProbe(TimePoint now) {
  probeAt_.store(now + kProbeIntervalLeast * (1u << (std::max(failures(), 1u) - 1)), kRelaxed);
}

OstHealth::Duration OstHealth::readTimeout() const {
  const Duration mean = mean_.load(kRelaxed);
  if (mean == Duration::zero()) return kFirstReadTimeout;
  return std::clamp<Duration>(4 * mean, kReadTimeoutLeast, kReadTimeoutMost);
}

std::optional<OstHealth::Duration> OstHealth::baseLatency(TimePoint now) const {
  if (samples_.load(kRelaxed) < kLatencySamplesLeast ||
      now - windowAt_.load(kRelaxed) >= 2 * kLatencyWindow)
    return std::nullopt;
  return std::min(least_.load(kRelaxed), leastBefore_.load(kRelaxed));
}

}  // namespace trainfs::client
