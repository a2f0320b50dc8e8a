// Tracks how close an OST is to its reserve (spillReserveBytes), for all data workers together.
// Far from the reserve, a write costs three atomic operations and no system call. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <limits>
#include <mutex>
#include <utility>

#include "oss/store/listeners.h"
#include "oss/store/space_grants.h"
#include "trainfs/base/space.h"

namespace trainfs::oss {

class SpaceGauge {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  explicit SpaceGauge(std::function<Result<Space>()> source) : source_(std::move(source)) {}

  // Counts a write as in flight, from before it takes space until it is over.
  class Claim {
   public:
    Claim(SpaceGauge& gauge, uint64_t bytes, Instant now);
    ~Claim();
    Claim(const Claim&) = delete;
    Claim& operator=(const Claim&) = delete;

    // The reserve stays untouched even if this write and all earlier ones allocate all their bytes.
    bool fits() const { return fits_; }
    // The write was refused, so it no longer counts against others.
    void cancel() { gauge_.inFlightBytes_ -= std::exchange(bytes_, 0); }

   private:
    SpaceGauge& gauge_;
    int64_t bytes_;
    bool fits_;
  };

  // Asks the file system, and updates the estimate.
  Result<Space> measure();

  // Above the reserve and in all, at the last measurement. Both are 0 if that has failed.
  uint64_t spareBytes() const { return spareBytes_; }
  uint64_t totalBytes() const { return totalBytes_; }
  // The writes in flight could take space that was granted to others.
  bool endangersGrants(Instant now);

  SpaceGrants grants;
  // Notified a few times while the OST gets close to its reserve, and when it reaches it.
  Listeners filling;

 private:
  int64_t measureSpareBytes();
  int64_t update(const Result<Space>& space);

  const std::function<Result<Space>()> source_;
  std::atomic<int64_t> inFlightBytes_{0};
  // What may be written until `expiry_` without another measurement.
  std::atomic<int64_t> creditBytes_{0};
  std::atomic<Instant> expiry_{};
  std::atomic<uint64_t> spareBytes_{0}, totalBytes_{0};

  std::mutex mutex_;  // orders the measurements
  // Between the last measurement and the reserve.
  int64_t steps_ = std::numeric_limits<int64_t>::max();
};

}  // namespace trainfs::oss
