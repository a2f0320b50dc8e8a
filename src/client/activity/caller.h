// One thread that uses the file system, and what it has done since the last report. Thread-safe.
// Each has its own lock, so counting does not make callers wait for each other.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>

#include "activity/records.h"

namespace trainfs::client {

// A request that has been answered.
struct CallEvent {
  using Clock = std::chrono::steady_clock;
  enum class Kind : uint8_t { kRead, kWrite, kMetadata, kSync, kOther };

  Kind kind = Kind::kOther;
  bool isDirect = false, fillsPageCache = false;
  InodeId file = kNoInode;  // none unless it is about an open file
  uint64_t offsetBytes = 0, bytes = 0;
  std::chrono::nanoseconds throttled{0};  // the first part of its latency
  Clock::time_point begun = {}, ended = {};
};

struct LimitBucket;

class Caller {
 public:
  Caller(int thread, uint32_t uid) : thread(thread), uid(uid) {}

  void count(const CallEvent& event);
  // All since the last call, under the job that the thread has now. Nothing: it was idle. The size
  // of each file is only the end of its last transfer.
  std::optional<activity::JobUse> take();

  activity::JobKey job();
  void setJob(activity::JobKey job);

  const int thread;  // 0: the kernel, or a thread in another PID namespace
  const uint32_t uid;

 private:
  friend class Callers;
  friend class Limiter;
  static constexpr size_t kFiles = 16;

  struct File {
    InodeId inode;
    uint64_t nextOffset = 0;
    uint64_t readBytes = 0, writtenBytes = 0, requests = 0, nanoseconds = 0;
  };
  File& fileOf(InodeId inode);
  void countTransfer(const CallEvent& event, File& file, uint64_t nanoseconds);

  std::mutex mutex_;
  activity::JobKey job_{activity::kUnknownJob, uid};
  bool isActive_ = false;
  activity::Usage usage_;  // its times are in nanoseconds
  std::array<File, kFiles> files_;
  size_t lastFile_ = 0;
  CallEvent::Clock::time_point lastEnded_;

  // Of Callers. The last three are under the lock of its lookups.
  std::atomic<int64_t> nextLookupMs_ = 0;
  std::atomic<bool> isConfirmed_ = false;
  uint32_t idleReports_ = 0;
  uint32_t lookups_ = 0;
  bool isLookupPending_ = false;
  CallEvent::Clock::time_point lookedUpAt_;

  // Of Limiter. The buckets are under its lock, and valid for the rules of that version.
  std::atomic<uint64_t> rulesVersion_ = 0;
  std::atomic<bool> isLimited_ = false;
  std::array<std::shared_ptr<LimitBucket>, activity::kScopeNames.size()> buckets_;
};
using CallerPtr = std::shared_ptr<Caller>;

}  // namespace trainfs::client
