// Keeps a run within its time, although any call into the mount can block for ever, and lets it
// clean up after a signal.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "admin/cluster/failure.h"

namespace trainfs::tfs::bench {

using Clock = std::chrono::steady_clock;
using Instant = Clock::time_point;

Instant after(double seconds, Instant start = Clock::now());
double secondsSince(Instant start);

// Makes SIGINT, SIGTERM and SIGHUP set a flag. The process exits by itself with a message after
// `seconds`, or if the clean-up after a signal hangs. Call it before any thread starts.
void superviseProcess(double seconds);
void moveProcessDeadline(double seconds);
int caughtSignal();        // 0: none
void throwIfSignalled();   // a Failure with EINTR
void dieOfCaughtSignal();  // if there is one

// A Failure that says "cannot WHAT: strerror".
Failure systemFailure(const std::string& what, int code);

// Set when the result of some work is no longer wanted.
class Cancellation {
 public:
  void set() const { *flag_ = true; }
  void check() const;  // throws if it is set

 private:
  std::shared_ptr<std::atomic<bool>> flag_ = std::make_shared<std::atomic<bool>>(false);
};

// Runs `work` on a thread, and passes its exceptions on. `watch` runs meanwhile, and may throw.
// False: the deadline has passed, and the thread is abandoned. So `work` must own all that it uses.
bool runUntil(Instant deadline, const std::function<void()>& watch,
              std::function<void(const Cancellation&)> work);

template <typename Value>
std::optional<Value> computeUntil(Instant deadline, const std::function<void()>& watch,
                                  std::function<Value(const Cancellation&)> work) {
  const auto value = std::make_shared<std::optional<Value>>();
  const auto store = [value, work](const Cancellation& cancelled) { *value = work(cancelled); };
  if (!runUntil(deadline, watch, store)) return std::nullopt;
  return std::move(*value);
}

// Calls `work` with 0 to `count` - 1, each on its own thread. Throws the first exception at the
// end.
void onThreads(size_t count, const std::function<void(size_t)>& work);

}  // namespace trainfs::tfs::bench
