// Runs work that can block on a bounded number of threads. They start when they are needed, and
// live until the pool stops. Each kind of work has its own pool, so that work that hangs delays no
// other kind. Thread-safe. Only stop() and join() block.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "client/base/alarms.h"

namespace trainfs::client {

class ThreadPool {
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

  // A pool that stops waiting for work that takes too long.
  ThreadPool(Alarms& alarms, Limits limits, CompletesOn where = CompletesOn::kAnyThread);
  // A pool without timeouts. Its user bounds the queue.
  ThreadPool(const char* threadName, size_t threads);
  ~ThreadPool() { stop({}); }
  ThreadPool(const ThreadPool&) = delete;
  ThreadPool& operator=(const ThreadPool&) = delete;

  // `done` runs exactly once, on any thread, and must not block. `work` can outlive it and the
  // pool, so it must own all that it uses, unless the owner calls join(). `done` may look at its
  // results only after kDone. False: the work was refused at once.
  bool submit(std::function<void()> work, Completion done = [](End) {});
  // Refuses further work, and waits up to `timeout` for the rest. No completion is running after
  // this. A thread that hangs is left behind.
  void stop(std::chrono::milliseconds timeout);
  // The same without a timeout.
  void join();

 private:
  class Shared;
  std::shared_ptr<Shared> shared_;
};

}  // namespace trainfs::client
