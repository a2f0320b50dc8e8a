// The counters of one job, mount or OST. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace trainfs::activity {

// Requests of up to these sizes. The last class also takes larger ones.
inline constexpr std::array<uint64_t, 5> kSizeClasses = {4 << 10, 16 << 10, 64 << 10, 256 << 10,
                                                         1 << 20};
// Bucket n counts latencies below 2^n microseconds and from half of that on.
inline constexpr size_t kLatencyBuckets = 26;
// A random read of at most this size costs a round trip for almost no data.
inline constexpr uint64_t kSmallReadBytes = 16 << 10;

// The numbers are sent, so a new counter goes at the end. Times are in microseconds.
enum Counter : uint8_t {
  kReads,
  kReadBytes,
  kReadTime,
  kWrites,
  kWriteBytes,
  kWriteTime,
  kMetadataOps,
  kMetadataTime,
  kSyncs,  // fsync and close
  kSyncTime,
  kBlockedTime,    // in which a thread had a request in flight, summed over the threads
  kThrottledTime,  // the part of the latencies that a limit has added
  kSequentialReads,
  kSequentialWrites,
  kSmallRandomReads,
  kPageCacheFillBytes,  // of kReadBytes
  kDirectReadBytes,     // likewise
  // A mount counts these as a whole, and divides them among its jobs.
  kMemoryHitBytes,
  kDiskHitBytes,
  kPrefetchHitBytes,
  kNodeBytes,
  kRackBytes,
  kRemoteBytes,
  kRereadBytes,     // an estimate of the data that was read before and can be cached
  kMountReadBytes,  // what all jobs of the mount have read while this one was reading
  kMdsRequests,
  kMdsTime,
  // Requests to OSTs, as mounts see them. The four times add up to their latency.
  kOstRequests,
  kOstBytes,
  kQueueTime,
  kWireTime,
  kServerTime,
  kDiskTime,
  kFirstReadSize,
  kFirstWriteSize = kFirstReadSize + kSizeClasses.size(),
  kFirstLatency = kFirstWriteSize + kSizeClasses.size(),
  kCounters = kFirstLatency + kLatencyBuckets,
};

struct Usage {
  std::array<uint64_t, kCounters> counters{};

  uint64_t& operator[](size_t counter) { return counters[counter]; }
  uint64_t operator[](size_t counter) const { return counters[counter]; }
  Usage& operator+=(const Usage& more);
  // Correct also after a counter has wrapped around.
  Usage since(const Usage& before) const;
  bool operator==(const Usage&) const = default;

  bool isEmpty() const { return *this == Usage{}; }
  uint64_t bytes() const { return counters[kReadBytes] + counters[kWriteBytes]; }
  uint64_t requests() const;
  uint64_t microseconds() const;
  // An upper bound, accurate to a factor of two. 0 without requests.
  uint64_t latencyQuantile(double share) const;

  void addLatency(uint64_t microseconds) {
    ++counters[kFirstLatency + std::min<size_t>(std::bit_width(microseconds), kLatencyBuckets - 1)];
  }
  void addSize(Counter first, uint64_t bytes) {
    size_t size = 0;
    while (size + 1 < kSizeClasses.size() && bytes > kSizeClasses[size]) ++size;
    ++counters[first + size];
  }
};

// 0 if `whole` is 0.
inline double ratio(uint64_t part, uint64_t whole) {
  return whole == 0 ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}

}  // namespace trainfs::activity
