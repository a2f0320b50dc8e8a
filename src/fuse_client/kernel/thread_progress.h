// What /proc tells about the progress of a thread that has sent a FUSE request. It reads only files
// that take no lock which such a thread could hold while it waits for this client.
#pragma once

#include <chrono>
#include <string>

namespace trainfs::client {

struct ThreadProgress {
  enum class State {
    kUnknown,  // /proc could not be read
    kGone,
    kRunnable,
    kUninterruptible,
    kAsleep,  // interruptibly, or stopped
  };
  State state = State::kUnknown;
  std::chrono::nanoseconds cpuTime{0};
};

ThreadProgress progressOf(int thread);

// Returns why progressOf() cannot be trusted in this process, or an empty string.
std::string whyNoThreadProgress();

}  // namespace trainfs::client
