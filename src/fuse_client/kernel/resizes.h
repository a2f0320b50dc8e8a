// Delays replies to stat while a process on this mount changes the size of the file.
//
// While truncate or fallocate extends a file, Linux 7.3 limits stat to the size that the kernel
// had before, which can be long out of date. The limit ends when the resizing thread has applied
// its reply. docs/design/file-sizes.md has the reasoning and the race that remains. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <utility>

#include "fuse_client/kernel/thread_progress.h"
#include "trainfs/types.h"

namespace trainfs::client {

class Resizes {
 public:
  using Clock = std::chrono::steady_clock;
  // One resize delays replies for at most this long, because it may be waiting for a hung OST.
  static constexpr std::chrono::seconds kDelayMax{1};
  static constexpr size_t kFilesMax = 16'384;  // further files get no delay

  struct Call {
    InodeId file;
    int thread = 0;
    Clock::time_point receivedAt;
  };

  explicit Resizes(std::function<ThreadProgress(int thread)> progress)
      : progress_(std::move(progress)) {}

  void begin(const Call& resize);
  void replied(const Call& resize, Clock::time_point now);
  // False: try again shortly. A stat waits for at most two resizes.
  bool mayReply(const Call& stat, Clock::time_point now);
  void dropOld(Clock::time_point now);

 private:
  // The latest resize of a file.
  struct File {
    Clock::time_point previousAt, receivedAt;
    std::optional<Clock::time_point> repliedAt, appliedAt, firstDelayAt;
    int awaited = 0;   // the thread that may not have applied its reply yet
    ReplyWatch watch;  // of that thread
  };

  bool hasMovedOn(File& file) const;

  const std::function<ThreadProgress(int thread)> progress_;
  std::atomic<bool> isEmpty_{true};
  std::mutex mutex_;
  std::unordered_map<InodeId, File> files_;
};

}  // namespace trainfs::client
