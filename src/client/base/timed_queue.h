// Hands work to a WorkerPool of its own, and stops waiting for work that takes too long.
// Thread-safe. Only stop() blocks.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/worker_pool.h"
#include "client/base/alarms.h"

namespace trainfs::client {

class TimedQueue {
 public:
  struct Limits {
    size_t threads;
    size_t queued;
    std::chrono::milliseconds timeout;  // in the queue, and then again for the work
  };
  enum class End : uint8_t {
    kDone,
    kRefused,  // the work never starts: the queue was full, too slow or stopped
    kLate,     // the work is still running
  };
  using Completion = std::function<void(End)>;

  enum class CompletesOn : uint8_t { kAnyThread, kNoDiskThread };  // the latter: never the pool's

  TimedQueue(Alarms& alarms, Limits limits, CompletesOn where = CompletesOn::kAnyThread);
  ~TimedQueue() { stop({}); }
  TimedQueue(const TimedQueue&) = delete;
  TimedQueue& operator=(const TimedQueue&) = delete;

  // `done` runs exactly once, on any thread, and must not block. `work` can outlive it and the
  // queue, so it must own all that it uses. `done` may look at its results only after kDone.
  void submit(std::function<void()> work, Completion done);
  // Refuses further work, and waits up to `timeout` for the rest. No completion is running after
  // this. A thread that hangs is left behind.
  void stop(std::chrono::milliseconds timeout);

 private:
  class Shared;
  std::shared_ptr<Shared> shared_;
  WorkerPool pool_;
};

}  // namespace trainfs::client
