// Runs steps one at a time, like a mutex, but no caller waits: a step that finds another one
// running is left to that thread. It has no thread of its own. Thread-safe.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "client/base/striped_queue.h"

namespace trainfs::client {

class Strand {
 public:
  static constexpr size_t kBacklogMax = 1024;

  // A step appends the work that may run beside other steps.
  using FollowUps = std::vector<std::function<void()>>;
  using Step = std::function<void(FollowUps&)>;

  // For a thread that must not run the steps of others. The step waits for the next post().
  void leave(Step step) { steps_.push({posted_++, std::move(step)}); }

  // The steps of one thread run in order. The caller must limit the number of those that wait.
  void post(Step step) {
    leave(std::move(step));
    // The last look at the queue comes after the flag is cleared, so no step is left behind.
    while (!steps_.isEmpty() && !isRunning_.exchange(true)) {
      auto steps = steps_.takeAll();
      std::ranges::sort(steps, {}, &Numbered::first);
      FollowUps followUps;
      for (const auto& [number, each] : steps) each(followUps);
      finished_ += steps.size();
      isRunning_ = false;
      for (const auto& followUp : followUps) followUp();
    }
  }

  // Drops the step if too many are waiting.
  void postHint(Step step) {
    const uint64_t finished = finished_;  // before the other count, which is then not behind it
    if (posted_ - finished < kBacklogMax) post(std::move(step));
  }

 private:
  using Numbered = std::pair<uint64_t, Step>;

  StripedQueue<Numbered> steps_;
  std::atomic<uint64_t> posted_{0}, finished_{0};
  std::atomic<bool> isRunning_{false};
};

}  // namespace trainfs::client
