// The time of an MDT's leader (docs/design/clocks.md). It is the wall clock until that jumps. Then
// it runs on by the steady clock, until a vote with the clocks of other nodes decides. Owned by the
// MDS event loop.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <vector>

#include "mds/base/condition.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class LeaderClock {
 public:
  using Duration = std::chrono::nanoseconds;
  struct Sources {
    std::function<Time()> wall;
    std::function<Duration()> steady;
    std::function<bool()> hasVoters;  // false: the wall clock is always accepted
  };

  // A new leader accepts its wall clock if that is at most this far after the last command.
  static constexpr std::chrono::hours kIdleMax{1};
  // How long forExpiry() ignores a step forward of more than kIdleMax.
  static constexpr std::chrono::hours kExpiryDelay{24};

  LeaderClock(Sources sources, Time lastCommand);

  Time now();
  // The time for decisions that cannot be undone. It is never after now().
  Time forExpiry();
  // How far the wall clock is ahead of now(). Zero while it is accepted.
  Duration wallAhead();

  // The wall clock has jumped, and the first vote has not ended.
  bool awaitsVote();
  // `othersMs` are the current times of other nodes since 1970. With none, the time runs on.
  void vote(std::vector<int64_t> othersMs);
  // After awaitsVote() has changed.
  kj::Promise<void> changed() { return changed_.wait(); }

 private:
  enum class State { kAccepted, kAwaitsVote, kRejected };

  Duration read();
  void stepTo(Duration time, Duration steady);
  void setState(State state);

  const Sources sources_;
  State state_ = State::kAccepted;
  Duration offset_;          // the time minus the steady clock
  Duration expiryOffset_{};  // the same before the last steps forward
  Duration expiryDelayedUntil_ = Duration::min();
  Condition changed_;
};

}  // namespace trainfs::mds
