// Decides how long an entry must have been unused before other data may replace it. Thread-safe.
//
// Time is the number of bytes read through the cache, so it stands still while no job reads. The
// tracker remembers when a small sample of blocks was last read, whether or not they are cached.
// While reads are mostly of new data, any entry may be replaced. Once they repeat, the distance
// between repeats is the length of an epoch, and an entry stays until it has missed one.
#pragma once

#include <atomic>
#include <bitset>
#include <cstdint>
#include <mutex>
#include <vector>

#include "client/disk_cache/cache_format.h"

namespace trainfs::client::disk {

inline constexpr uint64_t kAnyEntry = UINT64_MAX;  // as a value of evictBefore()

class ReuseTracker {
 public:
  ReuseTracker(uint64_t capacityBytes, uint64_t clock, const std::vector<ReuseSample>& samples);

  uint64_t now() const { return clock_; }
  enum class Access : uint8_t { kHit, kMiss, kWarmup };
  void note(const FileVersion& file, FileRange range, Access access);
  // Entries that were last used before this time may be replaced.
  uint64_t evictBefore() const;

  std::vector<ReuseSample> samples() const;

 private:
  static constexpr size_t kRecent = 16, kRepeatsMin = 3;
  static constexpr uint64_t kSamplesPerCapacity = 256;

  void noteSample(uint64_t block, Access access);

  const uint64_t capacityBytes_;
  const uint64_t sampleMask_;
  std::atomic<uint64_t> clock_;
  std::atomic<uint64_t> horizon_{0};  // 0: reads do not repeat
  mutable std::mutex mutex_;
  std::vector<ReuseSample> slots_;
  std::bitset<kRecent> repeats_;  // which of the latest samples were read before
  // The longest distance in this period of kSamplesPerCapacity samples, and in the one before.
  uint64_t longest_ = 0, longestBefore_ = 0;
  uint64_t samplesInPeriod_ = 0;
};

}  // namespace trainfs::client::disk
