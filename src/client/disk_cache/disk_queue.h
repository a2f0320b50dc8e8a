// Runs blocking disk work on a few threads, and stops waiting for work that takes too long.
// Thread-safe. Only stop() blocks.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "client/base/alarms.h"

namespace trainfs::client::disk {

class DiskQueue {
 public:
  struct Limits {
    size_t threads;  // they start when they are needed
    size_t queued;
    std::chrono::milliseconds timeout;  // in the queue, and then again for the work
  };
  enum class End : uint8_t {
    kDone,
    kRefused,  // the work never starts: the queue was full, too slow or stopped
    kLate,     // the work is still running
  };
  using Completion = std::function<void(End)>;

  enum class CompletesOn : uint8_t { kAnyThread, kNoDiskThread };

  DiskQueue(Alarms& alarms, Limits limits, CompletesOn where = CompletesOn::kAnyThread);
  ~DiskQueue() { stop({}); }
  DiskQueue(const DiskQueue&) = delete;
  DiskQueue& operator=(const DiskQueue&) = delete;

  // `done` runs exactly once, on any thread, and must not block. `work` can outlive it and the
  // queue, so it must own all that it uses. `done` may look at its results only after kDone.
  void submit(std::function<void()> work, Completion done);
  // Refuses further work, and waits up to `timeout` for the rest. No completion is running after
  // this. A thread that hangs in the disk is left behind.
  void stop(std::chrono::milliseconds timeout);

 private:
  class Shared;
  std::shared_ptr<Shared> shared_;
};

}  // namespace trainfs::client::disk
