// Estimates how much of what a mount reads it has read before, and how large that data is. It
// watches a sample of file positions, chosen by hash, and thins the sample as it grows.
// Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <unordered_map>

#include "client/base/striped_mutex.h"
#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::client {

class RereadSampler {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr uint64_t kSpacingBytes = 256 * kKiB;
  static constexpr size_t kSamplesMax = 4096;
  static constexpr std::chrono::hours kLifetime{24};

  void read(InodeId file, FileRange range, Clock::time_point now);

  uint64_t rereadBytes() const { return rereadBytes_; }  // since the start
  // The size of the data that was read again since `since`. It also drops expired samples.
  uint64_t workingSetBytes(Clock::time_point since, Clock::time_point now);

 private:
  struct Sample {
    Clock::time_point readAt;
    uint32_t bytes = 0;
    bool isRepeated = false;
  };
  // The high bits of a position's hash choose its shard. Each shard thins its sample by itself.
  struct Shard {
    std::atomic<uint64_t> mask = 0;  // a position is sampled if these bits of its hash are 0
    Mutex mutex;
    std::unordered_map<uint64_t, Sample> samples GUARDED_BY(mutex);
  };
  static constexpr size_t kShardSamplesMax = kSamplesMax / Stripes<Shard>::kCount;

  void note(Shard& shard, uint64_t hash, uint32_t bytes, Clock::time_point now);

  std::atomic<uint64_t> rereadBytes_ = 0;
  Stripes<Shard> shards_;
};

}  // namespace trainfs::client
