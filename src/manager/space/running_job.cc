#include "manager/space/running_job.h"

#include <algorithm>
#include <utility>

#include "manager/space/file_scan.h"
#include "protocol/manager_wire.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

constexpr Milliseconds kJobPoll{200};
// The whole state is large, and a rebuild can take hours.
constexpr Milliseconds kRebuildPollFirst{1000}, kRebuildPollMax{16'000};
// A busy file system always has some garbage, and some OST whose usage falls.
constexpr int kGarbageWaitsMax = 10, kSpaceWaitsMax = 30;

// The member will take space that its OST does not report yet, or free some.
bool isCopyingReplicas(const ChainRow& row) {
  const auto isNew = [](const ChainMember& member) {
    return member.isNew && member.state == MemberState::kSyncing;
  };
  return std::ranges::any_of(row.members, isNew) ||
         (row.allServe() && std::ranges::any_of(row.members, &ChainMember::leaving));
}

// A former member of a chain deletes its replicas in the background.
bool isFreeingSpace(const ClusterState& before, const ClusterState& after) {
  return std::ranges::any_of(after.space, [&](const auto& entry) {
    const auto& [index, space] = entry;
    const auto earlier = before.space.find(index);
    return earlier != before.space.end() &&
           space.freeBytes > earlier->second.freeBytes + (space.totalBytes / 10'000) + kMiB;
  });
}

}  // namespace

std::vector<striping::FillGroup> fillGroupsOf(const ClusterState& state) {
  std::vector<striping::OstFill> active;
  for (const auto& ost : state.map.osts)
    if (const auto space = state.space.find(ost.index); ost.active && space != state.space.end())
      active.push_back(striping::OstFill::of(ost.index, space->second));
  return striping::fillGroups(state.map.config, active);
}

ManagerStatus fetchManagerStatus(PolicyContext& context) {
  return retrying(context, [](Cluster& cluster) {
    const auto reply = cluster.call(cluster.managerService(0).statusRequest());
    return decodeManagerStatus(reply.getStatus());
  });
}

RunningJob::RunningJob(PolicyContext& context, RebalanceJob job)
    : context_(context), job_(std::move(job)) {}

void RunningJob::check() {
  requireRunning(context_);
  auto shown = job_;
  shown.bytesMoved += context_.moves().bytesInFlight();
  shown.bytesLeft -= std::min(shown.bytesLeft, context_.moves().bytesInFlight());
  context_.report(shown);
  if (const uint64_t version = context_.configVersion(); version != configVersion_) {
    configVersion_ = version;
    const auto stored = fetchManagerStatus(context_).rebalance;
    if (stored.id != job_.id || !stored.isRunning()) throw JobEnded();
    if (job_.automatic && fetchState(context_).map.config.valueOf(kAutoRebalance, 0) == 0) {
      end(RebalanceJob::State::kCancelled, "auto-rebalance was turned off");
      throw JobEnded();
    }
  }
}

void RunningJob::await(const std::function<bool()>& condition) {
  for (check(); !condition(); check()) context_.moves().wait(kJobPoll);
}

void RunningJob::pause(Milliseconds time) {
  await([deadline = Clock::now() + time] { return Clock::now() >= deadline; });
}

ClusterState RunningJob::measure() {
  auto state = fetchState(context_);
  for (auto delay = kRebuildPollFirst; std::ranges::any_of(state.map.chains, isCopyingReplicas);
       delay = std::min(2 * delay, kRebuildPollMax)) {
    job_.message = "waiting until the replicas of chains have been copied";
    pause(delay);
    state = fetchState(context_);
  }
  job_.message = "measuring the OSTs";
  for (const uint16_t mdt : state.mdts) {
    const auto awaitGarbage = [&](Cluster& cluster) {
      return cluster.call(cluster.managerService(mdt).awaitGarbageRequest());
    };
    // Until then the moved files take space twice, and another round would move too much.
    while (retrying(context_, awaitGarbage).getNeedsCheckpoint()) {
      job_.message = "waiting for the next recovery checkpoint, which frees the old objects";
      check();
      context_.stop().sleep(5 * kJobPoll);
    }
    for (int i = 0; i < kGarbageWaitsMax; ++i) {
      check();
      if (retrying(context_, awaitGarbage).getDone()) break;
    }
  }
  state = nextSpaceReports();
  const auto hasFormer = [](const ChainRow& row) { return !row.former.empty(); };
  for (int i = 0; i < kSpaceWaitsMax && std::ranges::any_of(state.map.chains, hasFormer); ++i) {
    const auto before = std::exchange(state, nextSpaceReports());
    if (!isFreeingSpace(before, state)) break;
  }
  return state;
}

ClusterState RunningJob::nextSpaceReports() {
  check();
  return retrying(context_, [](Cluster& cluster) {
    cluster.call(cluster.managerService(0).awaitSpaceRequest());
    return cluster.state();
  });
}

void RunningJob::end(RebalanceJob::State state, std::string message) {
  job_.state = state;
  job_.message = std::move(message);
  retrying(context_, [&](Cluster& cluster) {
    auto request = cluster.managerService(0).endRebalanceRequest();
    encodeRebalanceJob(job_, request.initJob());
    const auto reply = cluster.call(request);
    KJ_REQUIRE(reply.getError() == 0 || reply.getError() == ESRCH,
               "cannot store the outcome of the job", reply.getMessage());
  });
}

}  // namespace trainfs::manager
