// A request to stop that can be raised once. Threads can test it, sleep on it, or watch its
// descriptor in an event loop. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>

#include "trainfs/base/descriptor.h"

namespace trainfs::manager {

using Clock = std::chrono::steady_clock;
using Milliseconds = std::chrono::milliseconds;

class StopSignal {
 public:
  StopSignal();

  void raise();
  bool isRaised() const { return raised_; }
  // Returns false, at once, if the signal is raised.
  bool sleep(Milliseconds duration) const;
  // Readable from raise() on.
  int descriptor() const { return *descriptor_; }

 private:
  std::atomic<bool> raised_ = false;
  Descriptor descriptor_;
};

}  // namespace trainfs::manager
