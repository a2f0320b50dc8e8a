// The parent under which the kernel has each directory. It shows which lookups make the kernel move
// a cached entry, because another client has moved the directory. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <optional>
#include <unordered_map>
#include <vector>

#include "client/base/striped_mutex.h"
#include "trainfs/base/mutex.h"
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
    bool isSecondAttempt = false;  // the next lookup by the thread that got the first reply
  };

  void add(Entry entry);  // no effect on a known directory
  void forget(InodeId directory);
  // The move that a reply to a lookup may cause.
  std::optional<Move> find(Entry entry, int thread, Clock::time_point receivedAt);
  void replied(Entry entry, int thread, Clock::time_point now);

  // A rename looks its names up under its locks, so any thread that has just sent a lookup may hold
  // them. The table has one slot for all threads whose IDs are equal modulo its size.
  void noteLookup(int thread);
  // Also removes `thread` from the table, so that two threads never wait for each other.
  std::vector<int> otherLookupThreads(int thread);

  // The thread of the latest cross-directory rename, until it is known to have applied its reply.
  std::atomic<int>& renamer() { return renamer_; }

 private:
  struct Parents {
    InodeId current, previous;
    Clock::time_point retriesEndAt;
    int firstThread = 0;
  };
  struct Shard {
    Mutex mutex;
    std::unordered_map<InodeId, Parents> parents GUARDED_BY(mutex);
  };

  std::atomic<int>& slotOf(int thread) { return lookupThreads_[thread % lookupThreads_.size()]; }

  std::atomic<int> renamer_{0};
  std::array<std::atomic<int>, 256> lookupThreads_{};
  Stripes<Shard> shards_;  // by directory
};

}  // namespace trainfs::client
