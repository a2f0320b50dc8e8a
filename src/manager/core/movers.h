// The threads that move files for all policies, within the limits of each OST. They share a client
// session, which is open only while there is work. Policies use them through a MoveQueue.
// Thread-safe.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/move/mover.h"
#include "manager/core/cluster.h"
#include "manager/core/counters.h"
#include "manager/core/ost_limits.h"
#include "manager/core/stop_signal.h"
#include "trainfs/base/mutex.h"

namespace trainfs::manager {

// The moves of one MoveQueue since it was last cancelled.
struct MoveOwner {
  using Finished = std::vector<std::pair<uint64_t, client::MoveResult>>;  // with their tickets

  explicit MoveOwner(std::string name) : policy(std::move(name)) {}

  const std::string policy;
  std::atomic<bool> cancelled = false;
  std::atomic<uint64_t> bytesInFlight = 0;
  Finished finished;  // guarded by the mutex of Movers
};

class Movers {
 public:
  struct Options {
    std::optional<uint32_t> count;  // of all moves, in place of kMovesPerOst
    std::string clientName;
  };

  Movers(Options options, ServerDirectory& directory, Counters& counters);
  // Cancels the running moves.
  ~Movers();
  Movers(const Movers&) = delete;
  Movers& operator=(const Movers&) = delete;

  std::optional<uint32_t> count() const { return options_.count; }
  // Of all moves together. 0: kMoveRateDefault for each OST instead.
  void setRate(uint64_t bytesPerSecond) { bytesPerSecond_ = bytesPerSecond; }

  struct Task {
    std::shared_ptr<MoveOwner> owner;
    uint64_t ticket = 0;
    client::MoveRequest request;
    MoveLoad load;
    std::shared_ptr<const ChainMembers> chains;
    uint32_t busyTargets = 0;  // how often the MDS has placed it on OSTs that stayed busy
  };
  // The owner limits the number of its pending moves.
  void enqueue(Task task);
  // Waits for at least one, for at most `timeout`.
  MoveOwner::Finished takeFinished(MoveOwner& owner, Milliseconds timeout);
  // The moves that have not started finish with EINTR.
  void dropQueued(MoveOwner& owner);
  void cancel(MoveOwner& owner);

 private:
  class Session;

  void work();
  static uint64_t bufferBytesOf(const Task& task) {
    return task.request.encodeAs ? client::kEncodingBufferBytes : client::kMoveBufferBytes;
  }
  std::optional<Task> takeTask() REQUIRES(mutex_);
  void wakeAnother() REQUIRES(mutex_);
  // Nothing: the task must be placed again.
  std::optional<client::MoveResult> move(Task& task, Session& session);
  bool isWanted(const Task& task) const { return !stop_.isRaised() && !task.owner->cancelled; }
  bool awaitTargets(Task& task, const OstShares& targets);
  // Returns when the bytes may be sent.
  Clock::time_point reserve(const MoveLoad& load, uint64_t bytes);

  const Options options_;
  const uint32_t threadsMax_;
  ServerDirectory& directory_;
  Counters& counters_;
  std::atomic<uint64_t> bytesPerSecond_ = 0;
  StopSignal stop_;

  Mutex mutex_;
  std::condition_variable queued_, finished_;
  std::list<Task> tasks_ GUARDED_BY(mutex_);
  std::shared_ptr<Session> session_ GUARDED_BY(mutex_);  // running moves hold further references
  OstCounts reading_ GUARDED_BY(mutex_), writing_ GUARDED_BY(mutex_);
  OstPace readPace_ GUARDED_BY(mutex_), writePace_ GUARDED_BY(mutex_);
  Clock::time_point reservedUntil_ GUARDED_BY(mutex_);
  std::vector<std::thread> threads_ GUARDED_BY(mutex_);  // started when they are needed
  size_t busyThreads_ GUARDED_BY(mutex_) = 0;
  uint64_t bufferBytes_ GUARDED_BY(mutex_) = 0;  // of the running moves
};

}  // namespace trainfs::manager
