// The parent under which the kernel has each directory. It shows which lookups make the kernel move
// a cached entry, because another client has moved the directory. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <optional>
#include <unordered_map>

#include "trainfs/types.h"

namespace trainfs::client {

class MovedDirectories {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kDirectoriesMax = 1 << 20;  // moves of further ones are not noticed
  // The kernel does not report whether it has moved its entry. If not, it retries within this time.
  static constexpr std::chrono::seconds kRetryTime{1};

  struct Entry {
    InodeId parent, directory;
  };
  struct Move {
    InodeId oldParent;
    bool mayBeRetry = false;
  };

  void add(Entry entry);  // no effect on a known directory
  void forget(InodeId directory);
  // The move that a reply to a lookup may cause.
  std::optional<Move> find(Entry entry, Clock::time_point receivedAt);
  void replied(Entry entry, Clock::time_point now);

  // The thread of the latest cross-directory rename, until it is known to have applied its reply.
  std::atomic<int>& renamer() { return renamer_; }

 private:
  struct Parents {
    InodeId current, previous;
    Clock::time_point retriesEndAt;
  };

  std::atomic<int> renamer_{0};
  std::mutex mutex_;
  std::unordered_map<InodeId, Parents> parents_;
};

}  // namespace trainfs::client
