// The addresses of one OSS ("links") as this client sees them: which ones work, how fast they are,
// and which lane uses which. Shared by the connections to that OSS. It has no clock and no sockets.
// Any thread. Design: docs/design/data-path.md, "Several network interfaces".
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

class OssLinks {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;
  using Link = uint32_t;  // an index into the hosts

  // The delay between the probes of a link that is down doubles within these bounds.
  static constexpr std::chrono::seconds kProbeLeast{1}, kProbeMost{30};
  // An idle link is measured again after this time, however slow it was.
  static constexpr std::chrono::seconds kSpeedLifetime{2};
  // Smaller transfers show the latency of a link rather than its speed.
  static constexpr uint32_t kSampleBytesLeast = 64 * kKiB;

  // An OST that the right OSS has.
  struct Witness {
    uint32_t ost = 0;
    uint64_t tag = 0;  // targetTag() of its UUID
  };

  // `hosts`: 1 to kOstAddressesMax. `lanes`: of a client that has one link. `rotation` differs
  // between clients, so that those with few requests do not all use the same link.
  OssLinks(std::vector<std::string> hosts, uint32_t lanes, uint32_t rotation);

  const std::string& host(Link link) const { return hosts_[link]; }

  // The map shows this OST at these addresses. If it is active, all probes are due again.
  void addOst(Witness ost, bool active);
  Witness witness(Link link) const;

  // The OSS has identified itself there. Returns true if the link was not up.
  bool reached(Link link, TimePoint now);
  // A socket that was opened or identified at `since` has failed. Returns true if the link was up.
  bool failed(Link link, TimePoint since, TimePoint now);
  // A server there does not have the witness. The next attempt asks for another OST.
  void wrongServer(Link link);
  bool isUp(Link link) const;
  size_t upCount() const;
  // The links to probe now. Their next probes are scheduled.
  std::vector<Link> takeDueProbes(TimePoint now);

  // Where a lane belongs. Empty while no link is up.
  std::optional<Link> linkOf(uint32_t lane) const;
  // Where a lane should connect. If no link is up, the first address and those that worked before
  // take turns.
  Link linkToTry(uint32_t lane) const;

  // The lane for the next request: the least busy one of the link that would finish it first.
  // Empty unless several links are up.
  std::optional<uint32_t> chooseLane(TimePoint now) const;
  // A lane of the first link that is up, for a client that can have only one connection.
  uint32_t laneOfFirstLink() const;
  // The requests that are queued or unanswered in a lane.
  std::atomic<uint32_t>& load(uint32_t lane) { return loads_[lane]; }
  // `bytes` have crossed the link. They could not have started before `from`.
  void transferred(Link link, uint32_t bytes, TimePoint from, TimePoint now);

 private:
  struct State {
    bool up = false;
    std::optional<TimePoint> upSince;  // of the last time that it came up
    TimePoint failedAt, probeAt;
    std::chrono::seconds probeDelay = kProbeLeast;
    uint32_t witness = 0;
    // Decaying totals of the recent transfers. Overlapping time counts once.
    double busySeconds = 0, bytes = 0;
    TimePoint transferredAt;
  };

  Link assigned(uint32_t lane) const { return up_[(lane + rotation_) % up_.size()]; }
  void listUp();
  std::map<uint32_t, uint64_t>::const_iterator findWitness(Link link) const;

  const std::vector<std::string> hosts_;
  const uint32_t lanes_, rotation_;
  std::array<std::atomic<uint32_t>, kBulkLanesMax> loads_{};

  mutable std::mutex mutex_;
  std::vector<State> states_;
  std::vector<Link> up_;
  std::map<uint32_t, uint64_t> tags_;  // by OST
};

}  // namespace trainfs::client
