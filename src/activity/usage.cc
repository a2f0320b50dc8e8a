#include "activity/usage.h"

#include <numeric>

namespace trainfs::activity {

Usage& Usage::operator+=(const Usage& more) {
  for (size_t i = 0; i < kCounters; ++i) counters[i] += more[i];
  return *this;
}

Usage Usage::since(const Usage& before) const {
  Usage change;
  for (size_t i = 0; i < kCounters; ++i) change[i] = counters[i] - before[i];
  return change;
}

uint64_t Usage::requests() const {
  return counters[kReads] + counters[kWrites] + counters[kMetadataOps] + counters[kSyncs];
}

uint64_t Usage::microseconds() const {
  return counters[kReadTime] + counters[kWriteTime] + counters[kMetadataTime] + counters[kSyncTime];
}

uint64_t Usage::latencyQuantile(double share) const {
  const auto* first = counters.data() + kFirstLatency;
  const uint64_t all = std::accumulate(first, first + kLatencyBuckets, uint64_t{0});
  uint64_t seen = 0;
  for (size_t bucket = 0; bucket < kLatencyBuckets; ++bucket) {
    seen += first[bucket];
    if (seen != 0 && ratio(seen, all) >= share) return uint64_t{1} << bucket;
  }
  return 0;
}

}  // namespace trainfs::activity
