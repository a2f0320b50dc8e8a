// Verifies every object of one OST in the background, and has corrupt replicas repaired.
//
// One thread per OST. It walks the index in key order and sets the pace. The data worker that owns
// an object does the reading, one piece at a time. Rules and the stored record:
// docs/formats/ost.md.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "oss/control/scrub_record.h"
#include "oss/control/upkeep.h"
#include "oss/data/data_worker.h"
#include "trainfs/base/mutex.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::oss {

// All methods are thread-safe.
class Scrubber {
 public:
  // The OST and the workers outlive the scrubber. Every worker already has the OST.
  Scrubber(Ost& ost, Workers workers);
  // Stops promptly and stores the position. A worker finishes the piece that it is reading.
  ~Scrubber() = default;

  // No pass starts or resumes by itself before the first call. An interval of 0 means that passes
  // start only on request. A rate of 0 means no limit.
  void configure(uint64_t intervalSeconds, uint64_t bytesPerSecond);
  // Starts a pass, unless one is running. status().running is true when it returns.
  void start();
  ScrubStatus status() const;
  // Counts objects that were found corrupt in another way, until the next pass begins. Each counts
  // once. Beyond 16,384, only a pass finds them.
  void addCorrupt(const std::vector<ObjectId>& objects);

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::minutes kSaveInterval{1};

  static int64_t nowSeconds() {
    return std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  }
  void run(const std::stop_token& stop);
  ScrubRecord snapshot() const;
  void beginPass() REQUIRES(mutex_);
  bool awaitPass(const std::stop_token& stop);
  void runPass(const std::stop_token& stop);
  void progress(const ScrubRecord& now);
  ScrubStatus finish();
  void save();

  Ost& ost_;
  const Workers workers_;
  const std::string path_;
  const uint64_t spread_;
  std::atomic<uint64_t> bytesPerSecond_{kScrubRateDefault * kMiB};

  // Of the scrubber's thread.
  Upkeep upkeep_{ost_};
  ScrubRecord saved_;
  Clock::time_point nextSave_;
  bool saveFailed_ = false;

  mutable Mutex mutex_;
  std::condition_variable_any wake_;
  ScrubRecord record_ GUARDED_BY(mutex_);
  std::vector<ObjectId> added_ GUARDED_BY(mutex_);  // during this pass, which owns record_.status
  std::set<ObjectId> noted_ GUARDED_BY(mutex_);     // added since the last pass began
  uint64_t intervalSeconds_ GUARDED_BY(mutex_) = 0;
  bool enabled_ GUARDED_BY(mutex_) = false;
  std::jthread thread_;  // last: it uses the rest
};

}  // namespace trainfs::oss
