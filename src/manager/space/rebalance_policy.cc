// Runs the job of `tfs rebalance`, and starts one by itself if the parameter auto-rebalance is set.
#include <algorithm>
#include <ctime>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "manager/core/policy.h"
#include "manager/space/group_moves.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

// A job is incomplete after so many rounds, or after so many in a row that bring it no closer.
constexpr int kRoundsMax = 32, kFutileRoundsMax = 2;
// A client's descriptors for short-circuit reads hold the space of destroyed objects this long.
constexpr std::chrono::seconds kSpaceHeldMax{12};

constexpr Milliseconds kAutoInterval{15'000};
// An imbalance must last this long, which is longer than the delay of the space reports.
constexpr Milliseconds kAutoConfirmation{3000};
// How long the automatic mode rests after a job that was done, and after any other.
constexpr std::chrono::seconds kRestAfterDone{60}, kRestAfterFailure{3600};

uint64_t leastBytesOfJob(const RunningJob& job, const std::vector<striping::FillGroup>& groups) {
  uint64_t bytes = 0;
  for (const auto& group : groups)
    if (job.covers(group)) bytes += group.leastBytes(job.threshold());
  return bytes;
}

bool hasLostAllOsts(const RunningJob& job, const ClusterState& state) {
  const auto isCovered = [&](const auto& group) { return job.covers(group); };
  std::vector<striping::OstFill> down;
  for (const auto& ost : state.map.osts)
    if (!ost.active) down.push_back({.index = ost.index, .capacityBytes = 1});
  return std::ranges::none_of(fillGroupsOf(state), isCovered) &&
         std::ranges::any_of(striping::fillGroups(state.map.config, down), isCovered);
}

void endIncomplete(RunningJob& job, const std::string& reason) {
  spdlog::warn("rebalance {}: incomplete: {:?}", job.progress().id, reason);
  job.end(RebalanceJob::State::kIncomplete, reason);
}

// Returns the problem of a move that failed, if any.
std::string runRound(RunningJob& job, const ClusterState& state) {
  std::string problem;
  std::set<uint32_t> changed;  // a pool with one of these OSTs must be measured again first
  for (const auto& group : fillGroupsOf(state)) {
    if (!job.covers(group) || group.leastBytes(job.threshold()) == 0 ||
        std::ranges::any_of(group.osts, [&](auto& ost) { return changed.contains(ost.index); }))
      continue;
    const uint64_t before = job.progress().bytesMoved;
    GroupMoves moves(job, state, group);
    moves.run();
    if (!moves.problem().empty()) problem = moves.problem();
    if (job.progress().bytesMoved != before)
      for (const auto& ost : group.osts) changed.insert(ost.index);
  }
  return problem;
}

void runJob(RunningJob& job) {
  auto& progress = job.progress();
  spdlog::info("rebalance {}: working to a threshold of {}%", progress.id,
               progress.thresholdPercent);
  std::string problem;
  uint64_t best = UINT64_MAX;
  Clock::time_point spaceFreed;
  for (int rounds = 0, futile = 0; rounds < kRoundsMax; ++rounds) {
    auto state = job.measure();
    while (leastBytesOfJob(job, fillGroupsOf(state)) != 0 && Clock::now() < spaceFreed) {
      job.context().stop().sleep(Milliseconds(500));
      state = job.measure();
    }
    if (hasLostAllOsts(job, state))
      return endIncomplete(job, "all OSTs of the job are down; start them, and run it again");
    progress.bytesLeft = leastBytesOfJob(job, fillGroupsOf(state));
    if (progress.bytesLeft == 0) {
      spdlog::info("rebalance {}: done; moved {} bytes", progress.id, progress.bytesMoved);
      return job.end(RebalanceJob::State::kDone, "");
    }
    futile = progress.bytesLeft < best ? 0 : futile + 1;
    best = std::min(best, progress.bytesLeft);
    if (futile == kFutileRoundsMax) break;
    const uint64_t before = progress.bytesMoved;
    problem = runRound(job, state);
    if (progress.bytesMoved != before) spaceFreed = Clock::now() + kSpaceHeldMax;
    if (progress.bytesMoved == before && problem.empty()) break;
  }
  const std::string reason =
      problem.empty() ? "no file or replica that may move brings the OSTs closer to the mean: "
                        "those left are too large, name their OSTs, or must stay in their rack"
                      : "some moves failed, for example " + problem;
  endIncomplete(job, reason);
}

class RebalancePolicy final : public Policy {
 public:
  const char* name() const override { return "rebalance"; }

  Milliseconds run(PolicyContext& context) override {
    auto last = fetchManagerStatus(context).rebalance;
    if (!last.isRunning()) return watch(context.cluster(), last);
    unevenSince_.reset();
    RunningJob job(context, std::move(last));
    try {
      runJob(job);
    } catch (const JobEnded&) {
      spdlog::info("rebalance {}: cancelled", job.progress().id);
    }
    return {};
  }

 private:
  Milliseconds watch(Cluster& cluster, const RebalanceJob& last) {
    const auto config = cluster.state(kStatusSummary).map.config;
    const auto since = std::exchange(unevenSince_, std::nullopt);
    if (config.valueOf(kAutoRebalance, 0) == 0) return kUntilConfigChanges;
    const auto percent = config.valueOf(kRebalanceThreshold, kRebalanceThresholdDefault);
    const auto isUneven = [&](const auto& group) { return group.leastBytes(percent / 100.0) != 0; };
    // A drain changes the fills, and fills the emptiest OSTs anyway.
    if (isResting(last, percent) || isDraining(cluster) ||
        !std::ranges::any_of(fillGroupsOf(cluster.state()), isUneven))
      return kAutoInterval;
    unevenSince_ = since.value_or(Clock::now());
    if (Clock::now() < *unevenSince_ + kAutoConfirmation) return kAutoConfirmation;

    auto request = cluster.managerService(0).startRebalanceRequest();
    request.setAutomatic(true);
    const auto reply = cluster.call(request);
    if (reply.getError() == 0) return {};
    spdlog::info("rebalance: cannot start a job: {}", reply.getMessage().cStr());
    return kAutoInterval;
  }

  // A job with another scope or threshold says nothing about an automatic one, unless a user has
  // cancelled it.
  static bool isResting(const RebalanceJob& last, uint64_t percent) {
    const bool isAlike = last.pool.empty() && last.thresholdPercent == percent;
    if (last.id == 0 || (!isAlike && last.state != RebalanceJob::State::kCancelled)) return false;
    const auto rest = last.state == RebalanceJob::State::kDone ? kRestAfterDone : kRestAfterFailure;
    return std::abs(std::time(nullptr) - last.endedSeconds) < rest.count();
  }

  static bool isDraining(Cluster& cluster) {
    const auto reply = cluster.call(cluster.managerService(0).statusRequest());
    for (const auto activity : reply.getStatus().getActivities())
      if (activity.getPolicy() == kDrainPolicy && activity.getState() == "moving") return true;
    return false;
  }

  std::optional<Clock::time_point> unevenSince_;
};

}  // namespace

std::unique_ptr<Policy> makeRebalancePolicy() {
  return std::make_unique<RebalancePolicy>();
}

}  // namespace trainfs::manager
