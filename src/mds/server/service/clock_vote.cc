#include "mds/server/service/clock_vote.h"

#include <algorithm>
#include <cerrno>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/map/ost_figures.h"
#include "mds/state/model/records.h"
#include "process/host_counters.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t kClockVotersMax = 6;
// Mutations wait for the first vote.
constexpr kj::Duration kClockVotersTimeout = 3 * kj::SECONDS;
constexpr kj::Duration kClockVoteInterval = 1 * kj::SECONDS;
constexpr std::chrono::seconds kClockReadingAgeMax{2};

// Returns false if no node has voted.
kj::Promise<bool> holdClockVote(LeaderClock& clock, OstTable& osts, kj::Timer& timer,
                                const ServerOptions& options) {
  const auto askedAt = std::chrono::steady_clock::now();
  const auto voters = chooseClockVoters(osts.all(), ownHostName());
  const auto replies = co_await figuresOf(osts, timer, voters);
  // An older OSS reports no time, and counts as agreeing with this node.
  const int64_t ownMs = options.wallClock().seconds * 1000;
  std::vector<int64_t> timesMs;
  for (const auto& reply : replies)
    if (reply.error == 0 || reply.error == EOPNOTSUPP)
      timesMs.push_back(findHostValue(reply.text, "clock_ms").value_or(ownMs));
  if (std::chrono::steady_clock::now() - askedAt > kClockReadingAgeMax) timesMs.clear();
  const bool hasVotes = !timesMs.empty();
  clock.vote(std::move(timesMs));
  co_return hasVotes;
}

void logRejectedClock(LeaderClock::Duration ahead, bool hasVotes) {
  spdlog::warn("not using this node's clock: it is {} s {} {}",
               std::chrono::abs(ahead) / std::chrono::seconds(1),
               ahead.count() > 0 ? "ahead of" : "behind",
               hasVotes ? "that of the storage nodes; check NTP"
                        : "the last known time, and no OSS has confirmed it yet");
}

}  // namespace

std::vector<uint32_t> chooseClockVoters(const std::map<uint32_t, Ost>& osts,
                                        const std::string& ownNode) {
  const auto isElsewhere = [&](const auto& each) {
    return !each.second.lost && nodeOf(each.second.record) != ownNode;
  };
  std::set<std::string> nodes;
  if (std::ranges::any_of(osts, isElsewhere)) nodes.insert(ownNode);
  std::vector<uint32_t> voters;
  for (const auto& [index, ost] : osts) {
    if (ost.active && nodes.insert(nodeOf(ost.record)).second) voters.push_back(index);
    if (voters.size() == kClockVotersMax) break;
  }
  return voters;
}

kj::Promise<void> runClockVotes(LeaderClock& clock, OstTable& osts, kj::Timer& timer,
                                const ServerOptions& options) {
  for (;;) {
    while (!clock.awaitsVote()) co_await clock.changed();
    // The first OST to register may have a wrong clock too.
    if (osts.settling())
      co_await osts.placementChanged().exclusiveJoin(timer.afterDelay(kClockVotersTimeout));
    std::optional<bool> logged;
    for (;;) {
      const bool hasVotes = co_await holdClockVote(clock, osts, timer, options);
      const auto ahead = clock.wallAhead();
      if (ahead.count() == 0) break;
      if (!logged || (hasVotes && !*logged)) {
        logRejectedClock(ahead, hasVotes);
        logged = hasVotes;
      }
      auto pause = timer.afterDelay(kClockVoteInterval);
      if (!hasVotes) pause = pause.exclusiveJoin(osts.placementChanged());
      co_await pause;
    }
    if (logged) spdlog::info("using this node's clock again");
  }
}

}  // namespace trainfs::mds
