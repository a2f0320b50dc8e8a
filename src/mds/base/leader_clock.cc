#include "mds/base/leader_clock.h"

#include <algorithm>
#include <utility>

#include "trainfs/base/clock_skew.h"

namespace trainfs::mds {
namespace {

// No sum of such a time and an uptime overflows.
constexpr int64_t kClockSecondsMax = 8'000'000'000;
// An earlier time of a command is wrong, so it is no reason to doubt the wall clock.
constexpr int64_t kCommandSecondsMin = 1'767'225'600;  // the start of 2026

LeaderClock::Duration sinceEpoch(Time time) {
  return std::chrono::seconds(std::clamp<int64_t>(time.seconds, 0, kClockSecondsMax)) +
         LeaderClock::Duration(time.nanoseconds);
}

Time timeAfterEpoch(LeaderClock::Duration duration) {
  constexpr std::chrono::seconds kSecond{1};
  return {duration / kSecond, static_cast<uint32_t>((duration % kSecond).count())};
}

}  // namespace

LeaderClock::LeaderClock(Sources sources, Time lastCommand)
    : sources_(std::move(sources)), offset_(sinceEpoch(lastCommand) - sources_.steady()) {
  const Duration wall = sinceEpoch(sources_.wall());
  const Duration idle = wall - sinceEpoch(lastCommand);
  if (idle >= Duration::zero() && (idle <= kIdleMax || lastCommand.seconds < kCommandSecondsMin))
    stepTo(wall, sources_.steady());
}

LeaderClock::Duration LeaderClock::read() {
  const Duration wall = sinceEpoch(sources_.wall());
  const Duration steady = sources_.steady();
  if (std::chrono::abs(wall - (steady + offset_)) <= kClockTolerance || !sources_.hasVoters()) {
    stepTo(wall, steady);
    setState(State::kAccepted);
  } else if (state_ == State::kAccepted) {
    setState(State::kAwaitsVote);
  }
  return steady + offset_;
}

Time LeaderClock::now() {
  return timeAfterEpoch(read());
}

Time LeaderClock::forExpiry() {
  const Duration time = read();
  const Duration steady = sources_.steady();
  return timeAfterEpoch(steady < expiryDelayedUntil_ ? std::min(time, steady + expiryOffset_)
                                                     : time);
}

LeaderClock::Duration LeaderClock::wallAhead() {
  const Duration time = read();
  return state_ == State::kAccepted ? Duration::zero() : sinceEpoch(sources_.wall()) - time;
}

bool LeaderClock::awaitsVote() {
  read();
  return state_ == State::kAwaitsVote;
}

void LeaderClock::vote(std::vector<int64_t> othersMs) {
  constexpr std::chrono::milliseconds kMillisecond{1};
  const Duration expected = read();
  if (state_ == State::kAccepted) return;
  if (!othersMs.empty()) {
    for (int64_t& each : othersMs) each = std::clamp<int64_t>(each, 0, kClockSecondsMax * 1000);
    othersMs.push_back(sinceEpoch(sources_.wall()) / kMillisecond);
    stepTo(medianClock(std::move(othersMs), expected / kMillisecond) * kMillisecond,
           sources_.steady());
  }
  setState(State::kRejected);  // until the next reading, if the wall clock has won
}

void LeaderClock::stepTo(Duration time, Duration steady) {
  const Duration before = std::exchange(offset_, time - steady);
  if (offset_ - before <= kIdleMax) return;
  expiryOffset_ = steady < expiryDelayedUntil_ ? std::min(expiryOffset_, before) : before;
  expiryDelayedUntil_ = steady + kExpiryDelay;
}

void LeaderClock::setState(State state) {
  if (std::exchange(state_, state) != state) changed_.notify();
}

}  // namespace trainfs::mds
