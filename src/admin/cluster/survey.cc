#include "admin/cluster/survey.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <thread>
#include <tuple>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "admin/cluster/parallel.h"
#include "admin/cluster/relay_client.h"
#include "admin/cluster/source_identity.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/protocol/connect.h"

namespace trainfs::tfs {
namespace {

constexpr kj::Duration kLookUpTimeout = 8 * kj::SECONDS;
constexpr kj::Duration kGreetTimeout = 3 * kj::SECONDS;
constexpr std::chrono::seconds kSettleTimeout{4};
constexpr std::chrono::milliseconds kSettlePoll{200};
constexpr std::chrono::seconds kSecondOpinionTimeout{2};

ReplicaSurvey greetReplica(const HostPort& address, const Mount& mount, uint32_t mdt) {
  ReplicaSurvey replica{.address = address};
  try {
    auto io = kj::setupAsyncIo();
    resolveServer(io.provider->getTimer(), address, kLookUpTimeout).wait(io.waitScope);
    const MdsConnection connection(io, address, mount, AskAs::kAnybody, kGreetTimeout);
    if (connection.mdtIndex() != mdt) replica.error = "the server serves a different MDT";
    replica.term = connection.term();
    replica.appliedIndex = connection.appliedIndex();
    replica.highestLevel = connection.highestLevel();
    replica.members = connection.servers();
    replica.clockAheadMs = connection.clockAheadMs();
    replica.condition = connection.condition();
    const ReplicaFault fault = replica.condition.fault;
    if (fault == ReplicaFault::kDamaged && replica.term == 0) replica.error = "it is damaged";
    if (fault == ReplicaFault::kForked) replica.error = "its history differs from the leader's";
  } catch (const StrangerError& error) {
    replica.error = words(error);
    replica.stranger = true;
  } catch (const kj::Exception& exception) {
    if (isDenial(words(exception)))
      return {.address = address, .highestLevel = kFeatureLevelMax, .denial = words(exception)};
    replica.error = words(exception);
    replica.otherName =
        replica.error.find("belongs to a different file system") != std::string::npos;
  }
  return replica;
}

// Orders servers by how reliable their list of members is. A replica that was removed may have a
// stale list, and one that was formatted as a new file system leads a group of its own.
auto authorityOf(const ReplicaSurvey& replica) {
  return std::tuple(replica.error.empty(), replica.term != 0, !replica.members.empty(),
                    replica.term, replica.appliedIndex);
}

// The replicas do not tell this user which one leads.
bool isDenied(const MdtSurvey& mdt) {
  return mdt.leader() == nullptr &&
         std::ranges::any_of(mdt.replicas, [](const auto& each) { return !each.denial.empty(); });
}

MdtSurvey surveyOnce(const std::vector<HostPort>& seeds, const Mount& mount, uint32_t index) {
  auto greet = [&](const HostPort& address) { return greetReplica(address, mount, index); };
  const auto greeted = mapInParallel(seeds, greet);
  const auto best = std::ranges::max_element(greeted, {}, authorityOf);
  if (best == greeted.end()) return {index, greeted};
  // A damaged replica still knows the others.
  if (!best->error.empty() && best->condition.fault == ReplicaFault::kNone) return {index, greeted};
  if (MdtSurvey all{index, greeted}; isDenied(all)) return all;
  if (best->members.empty()) return {index, {*best}};
  auto surveyMember = [&](const HostPort& address) {
    // A leader lists itself first, perhaps under another name than the seed's.
    if (best->term != 0 && address == best->members.front()) return *best;
    const auto known = std::ranges::find(greeted, address, &ReplicaSurvey::address);
    auto replica = known != greeted.end() ? *known : greet(address);
    if (!replica.error.empty() || !replica.denial.empty() || !replica.members.empty())
      return replica;
    replica.stranger = true;
    replica.error = replica.term != 0 ? "it serves another file system of the same name"
                                      : "its copy of the metadata is empty";
    return replica;
  };
  return {index, mapInParallel(best->members, surveyMember)};
}

// Under load a follower is always a little behind. So it only has to reach the position that the
// leader had at first.
void measureLag(MdtSurvey& mdt, const Mount& mount) {
  const uint64_t goal = mdt.leader()->appliedIndex;
  const auto deadline = std::chrono::steady_clock::now() + kSettleTimeout;
  for (auto& replica : mdt.replicas) {
    while (replica.error.empty() && replica.appliedIndex != 0 && replica.appliedIndex < goal) {
      const bool last = std::chrono::steady_clock::now() >= deadline;
      std::this_thread::sleep_for(kSettlePoll);
      replica = greetReplica(replica.address, mount, mdt.index);
      if (!last) continue;
      if (replica.error.empty()) replica.lagEntries = goal - std::min(goal, replica.appliedIndex);
      break;
    }
  }
}

MdtSurvey surveyMdt(const std::vector<HostPort>& seeds, const Mount& mount, uint32_t index) {
  const auto deadline = std::chrono::steady_clock::now() + kSettleTimeout;
  auto mdt = surveyOnce(seeds, mount, index);
  // A majority is about to elect a leader, and a leader without one is about to step down.
  while ((mdt.leader() != nullptr) != mdt.hasQuorum() && !isDenied(mdt) &&
         std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(kSettlePoll);
    mdt = surveyOnce(seeds, mount, index);
  }
  if (mdt.leader() != nullptr) measureLag(mdt, mount);
  return mdt;
}

// Of an MDT that is known to have a leader, although its replicas do not say which one it is.
void assumeLeader(MdtSurvey& mdt) {
  const auto up = std::ranges::find(mdt.replicas, "", &ReplicaSurvey::error);
  if (isDenied(mdt) && mdt.hasQuorum()) up->term = 1;
}

// A replica that refuses this user is up. The mount knows the rest.
ClusterStatus completeThroughMount(MdtSurvey& mdt, const Mount& mount) {
  const auto refusing =
      *std::ranges::find_if(mdt.replicas, [](const auto& each) { return !each.denial.empty(); });
  if (!usesRelay(mount)) return {.error = hostPortText(refusing.address) + ": " + refusing.denial};
  auto status = askSettledStatus(mount);
  if (!status.mdts.empty()) {
    const auto& members = status.mdts.front().replicas;
    const auto surveyMember = [&](const HostPort& address) {
      const auto known = std::ranges::find(mdt.replicas, address, &ReplicaSurvey::address);
      return known != mdt.replicas.end() ? *known : greetReplica(address, mount, mdt.index);
    };
    mdt.replicas = members.size() > 1 ? mapInParallel(members, surveyMember)
                                      : std::vector<ReplicaSurvey>{refusing};
  }
  assumeLeader(mdt);
  return status;
}

// Only the first namespace has this setting.
bool runsInNetworkNamespace() {
  return access("/proc/sys/net/core/somaxconn", F_OK) == 0 &&
         access("/proc/sys/net/core/netdev_max_backlog", F_OK) != 0;
}

// A container or a job can see a mount of its host, and lack the host's network.
bool askMountInstead(const Mount& mount, ClusterSurvey& survey) {
  if (survey.mdts[0].upCount() != 0 || mount.relayPoint.empty()) return false;
  auto status = askThroughMount(mount, kStatusTargets, kSecondOpinionTimeout);
  if (!status.error.empty()) return false;
  // The servers may just have started, and the mount may know replicas that the source lacks.
  auto seeds = mount.servers;
  for (const auto& mdt : status.mdts)
    for (const auto& replica : mdt.replicas)
      if (mdt.index == 0 && std::ranges::count(seeds, replica) == 0) seeds.push_back(replica);
  survey.mdts[0] = surveyMdt(seeds, mount, 0);
  if (survey.mdts[0].upCount() != 0) return false;
  survey.status = std::move(status);
  survey.isOnlyThroughMount = true;
  return true;
}

}  // namespace

ClusterStatus askSettledStatus(const Mount& mount) {
  const auto deadline = std::chrono::steady_clock::now() + kSettleTimeout;
  // A leader knows the size of every target that has registered with it.
  auto status = askCluster(mount);
  auto isAwaited = [&status](const TargetStatus& each) {
    return !each.active && each.totalBytes == 0 && each.diskFault.empty() && !isLost(status, each);
  };
  while ((std::ranges::any_of(status.osts, isAwaited) ||
          std::ranges::any_of(status.mdts, isAwaited)) &&
         std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(kSettlePoll);
    status = askCluster(mount);
  }
  return status;
}

const ReplicaSurvey* MdtSurvey::leader() const {
  const auto best = std::ranges::max_element(replicas, {}, authorityOf);
  return best != replicas.end() && best->error.empty() && best->term != 0 ? &*best : nullptr;
}

size_t MdtSurvey::upCount() const {
  return std::ranges::count_if(replicas, [](const auto& each) { return each.error.empty(); });
}

ClusterSurvey surveyCluster(const Mount& mount) {
  if (auto conflict = identifySource(mount); !conflict.empty())
    return {.mdts = {{.replicas =
                          {{.address = mount.servers[0], .error = conflict, .otherName = true}}}},
            .status = {.error = conflict, .fsname = mount.fsname}};
  ClusterSurvey survey{.mdts = {surveyMdt(mount.servers, mount, 0)}};
  survey.isInNetworkNamespace = runsInNetworkNamespace();
  if (askMountInstead(mount, survey)) return survey;
  const auto* leader = survey.mdts[0].leader();
  if (isDenied(survey.mdts[0])) {
    survey.status = completeThroughMount(survey.mdts[0], mount);
  } else if (leader == nullptr) {
    survey.status = {.error = "no replica is the leader"};
  } else {
    survey.status = askSettledStatus(mount.withServers({leader->address}));
  }
  survey.status.fsname = mount.fsname;
  auto others = survey.status.mdts;
  std::erase_if(others, [](const TargetStatus& mdt) { return mdt.index == 0; });
  auto surveyOther = [&](const TargetStatus& mdt) {
    auto other = surveyMdt(mdt.replicas, mount, mdt.index);
    if (mdt.active) assumeLeader(other);
    return other;
  };
  for (auto& mdt : mapInParallel(others, surveyOther)) survey.mdts.push_back(std::move(mdt));
  return survey;
}

}  // namespace trainfs::tfs
