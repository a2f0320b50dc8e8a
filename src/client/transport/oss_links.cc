#include "client/transport/oss_links.h"

#include <algorithm>
#include <utility>

#include "trainfs/protocol/cluster_map.h"

namespace trainfs::client {

OssLinks::OssLinks(std::vector<std::string> hosts, uint32_t lanes, uint32_t rotation)
    : hosts_(std::move(hosts)),
      lanes_(lanes),
      rotation_(rotation % (1U << 16)),
      states_(hosts_.size()) {}

void OssLinks::addOst(Witness ost, bool active) {
  const std::scoped_lock lock(mutex_);
  tags_[ost.ost] = ost.tag;
  if (!active) return;
  for (State& state : states_) {
    state.witness = ost.ost;
    state.probeAt = {};
    state.probeDelay = kProbeLeast;
  }
}

std::map<uint32_t, uint64_t>::const_iterator OssLinks::findWitness(Link link) const {
  const auto found = tags_.lower_bound(states_[link].witness);
  return found != tags_.end() ? found : tags_.begin();
}

OssLinks::Witness OssLinks::witness(Link link) const {
  const std::scoped_lock lock(mutex_);
  if (tags_.empty()) return {};
  const auto found = findWitness(link);
  return {.ost = found->first, .tag = found->second};
}

void OssLinks::wrongServer(Link link) {
  const std::scoped_lock lock(mutex_);
  if (!tags_.empty()) states_[link].witness = findWitness(link)->first + 1;
}

void OssLinks::listUp() {
  up_.clear();
  for (Link link = 0; link < states_.size(); ++link)
    if (states_[link].up) up_.push_back(link);
}

bool OssLinks::reached(Link link, TimePoint now) {
  const std::scoped_lock lock(mutex_);
  State& state = states_[link];
  if (std::exchange(state.up, true)) return false;
  state.upSince = now;
  listUp();
  return true;
}

bool OssLinks::failed(Link link, TimePoint since, TimePoint now) {
  const std::scoped_lock lock(mutex_);
  State& state = states_[link];
  if (state.up && since < *state.upSince) return false;  // a newer socket has worked
  state.failedAt = now;
  if (!std::exchange(state.up, false)) return false;
  // A link that fails again and again keeps its delay, because each failure stalls requests.
  if (now - *state.upSince >= kProbeMost) state.probeDelay = kProbeLeast;
  state.probeAt = now + state.probeDelay;
  listUp();
  return true;
}

bool OssLinks::isUp(Link link) const {
  const std::scoped_lock lock(mutex_);
  return states_[link].up;
}

size_t OssLinks::upCount() const {
  const std::scoped_lock lock(mutex_);
  return up_.size();
}

std::vector<OssLinks::Link> OssLinks::takeDueProbes(TimePoint now) {
  const std::scoped_lock lock(mutex_);
  std::vector<Link> due;
  for (Link link = 0; link < states_.size(); ++link) {
    State& state = states_[link];
    if (state.up || now < state.probeAt) continue;
    state.probeAt = now + state.probeDelay;
    state.probeDelay = std::min(2 * state.probeDelay, kProbeMost);
    due.push_back(link);
  }
  return due;
}

std::optional<OssLinks::Link> OssLinks::linkOf(uint32_t lane) const {
  const std::scoped_lock lock(mutex_);
  if (up_.empty()) return std::nullopt;
  return assigned(lane);
}

OssLinks::Link OssLinks::linkToTry(uint32_t lane) const {
  const std::scoped_lock lock(mutex_);
  if (!up_.empty()) return assigned(lane);
  Link best = 0;
  for (Link link = 1; link < states_.size(); ++link)
    if (states_[link].upSince && states_[link].failedAt < states_[best].failedAt) best = link;
  return best;
}

std::optional<uint32_t> OssLinks::chooseLane(TimePoint now) const {
  const std::scoped_lock lock(mutex_);
  const auto count = static_cast<uint32_t>(up_.size());
  if (count < 2) return std::nullopt;

  // Lanes 0 to count - 1 have one link each, and further lanes repeat these links.
  struct Candidate {
    uint32_t lane = 0, load = 0;
    double secondsPerByte = 0;  // 0: unknown
  };
  std::array<Candidate, kOstAddressesMax> candidates;
  const auto loadOf = [this](uint32_t lane) {
    return loads_[lane].load(std::memory_order_relaxed);
  };
  double fastest = 0;
  for (uint32_t first = 0; first < count; ++first) {
    Candidate& candidate = candidates[first];
    candidate.lane = first;
    for (uint32_t lane = first; lane < std::max(lanes_, count); lane += count) {
      candidate.load += loadOf(lane);
      if (loadOf(lane) < loadOf(candidate.lane)) candidate.lane = lane;
    }
    const State& state = states_[assigned(first)];
    const bool expired = candidate.load == 0 && now - state.transferredAt > kSpeedLifetime;
    if (state.busySeconds <= 0 || expired) continue;
    candidate.secondsPerByte = state.busySeconds / state.bytes;
    if (fastest == 0 || candidate.secondsPerByte < fastest) fastest = candidate.secondsPerByte;
  }
  const auto cost = [fastest](const Candidate& candidate) {
    const bool known = candidate.secondsPerByte > 0;
    return (candidate.load + 1) * (known ? candidate.secondsPerByte / fastest : 1.0);
  };
  return std::ranges::min_element(candidates.begin(), candidates.begin() + count, {}, cost)->lane;
}

uint32_t OssLinks::laneOfFirstLink() const {
  const std::scoped_lock lock(mutex_);
  return up_.empty() ? 0 : (up_.size() - (rotation_ % up_.size())) % up_.size();
}

void OssLinks::transferred(Link link, uint32_t bytes, TimePoint from, TimePoint now) {
  constexpr double kDecay = 15.0 / 16;
  if (bytes < kSampleBytesLeast) return;
  const std::scoped_lock lock(mutex_);
  State& state = states_[link];
  const double kept = now - state.transferredAt > kSpeedLifetime ? 0 : kDecay;
  const std::chrono::duration<double> busy = now - std::max(from, state.transferredAt);
  state.busySeconds = (state.busySeconds * kept) + std::max(busy.count(), 0.0);
  state.bytes = (state.bytes * kept) + bytes;
  state.transferredAt = std::max(state.transferredAt, now);
}

}  // namespace trainfs::client
