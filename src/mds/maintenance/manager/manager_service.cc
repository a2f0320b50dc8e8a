#include "mds/maintenance/manager/manager_service.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "mds/cluster/map/chain_heads.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/config_service.h"
#include "mds/maintenance/manager/job_record.h"
#include "mds/state/model/keys.h"
#include "striping/layout.h"
#include "striping/pools.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kLeadWaitMax = 3 * kj::SECONDS;
// A new leader reserves the lease this long for the manager that was active before.
constexpr kj::Duration kIncumbentGrace = 2 * kj::SECONDS;
// Managers find a new leader within this time.
constexpr kj::Duration kManagersReturn = 5 * kj::SECONDS;
constexpr size_t kStandbysListedMax = 64;

constexpr size_t kAwaitedGarbageMax = 1024;
constexpr kj::Duration kGarbageWaitMax = 3 * kj::SECONDS, kSpaceWaitMax = 5 * kj::SECONDS;
constexpr kj::Duration kSettlePoll = 50 * kj::MILLISECONDS;

void copyJobProgress(const RebalanceJob& from, RebalanceJob& to) {
  to.bytesLeft = from.bytesLeft;
  to.bytesMoved = from.bytesMoved;
  to.filesMoved = from.filesMoved;
  to.membersMoved = from.membersMoved;
  to.message = from.message;
}

bool hasReturningOsts(const OstTable& osts) {
  return std::ranges::any_of(osts.all(), [&](const auto& entry) {
    return entry.second.awaited || osts.isExpected(entry.second);
  });
}

}  // namespace

ManagerService::ManagerService(const PolicyParts& parts)
    : parts_(parts), started_(parts.timer.now()) {}

// ---- the lease ----

kj::Promise<bool> ManagerService::lead(Claim claim) {
  const auto deadline = parts_.timer.now() + kj::min(claim.wait, kLeadWaitMax);
  bool granted = grant(claim);
  if (granted) {
    activities_ = std::move(claim.activities);
    if (claim.progress.id != 0) progress_ = claim.progress;
  }
  while (granted == claim.wasActive && parts_.osts.config().version == claim.configVersion &&
         parts_.timer.now() < deadline) {
    const auto graceEnd = started_ + kIncumbentGrace;
    const auto wake = parts_.timer.now() < graceEnd ? kj::min(graceEnd, deadline) : deadline;
    co_await released_.wait()
        .exclusiveJoin(parts_.osts.changed())
        .exclusiveJoin(parts_.timer.atTime(wake));
    granted = grant(claim);
  }
  co_return granted;
}

bool ManagerService::grant(const Claim& claim) {
  const auto now = parts_.timer.now();
  const Manager* incumbent = active();
  const bool renews = incumbent != nullptr && incumbent->id == claim.id;
  const bool vacant = incumbent == nullptr && supportsMoves() &&
                      (claim.wasActive || now >= started_ + kIncumbentGrace);
  if (renews && holder_ != claim.connection) managers_.erase(holder_);
  managers_[claim.connection] = {claim.id, claim.name, now + kManagerLease};
  if (vacant) spdlog::info("trainfs-manager {:?} is active", claim.name);
  if (renews || vacant) holder_ = claim.connection;
  return renews || vacant;
}

void ManagerService::disconnected(const void* connection) {
  managers_.erase(connection);
  if (holder_ != connection) return;
  holder_ = nullptr;
  released_.notify();
}

const ManagerService::Manager* ManagerService::active() const {
  const auto found = managers_.find(holder_);
  const bool holds = found != managers_.end() && parts_.timer.now() < found->second.leaseUntil;
  return holds ? &found->second : nullptr;
}

bool ManagerService::supportsMoves() const {
  return parts_.osts.map().featureLevel >= kLevelRelocation;
}

ManagerStatus ManagerService::status() const {
  const auto now = parts_.timer.now();
  ManagerStatus status{.rebalance = jobOf(parts_.osts.config())};
  for (const auto& [connection, manager] : managers_)
    if (connection != holder_ && now < manager.leaseUntil &&
        status.standbys.size() < kStandbysListedMax)
      status.standbys.push_back(manager.name);
  if (const Manager* manager = active()) {
    status.active = manager->name;
    status.activities = activities_;
  } else {
    status.electing =
        supportsMoves() && (!status.standbys.empty() || now < started_ + kManagersReturn);
  }
  return status;
}

// ---- jobs ----

// A job is only a request, so the next one may replace a record that cannot be read.
RebalanceJob ManagerService::jobOf(const ClusterConfig& config) const {
  auto job = decodeJobRecord(config.managerJobs).value_or(RebalanceJob{});
  if (job.isRunning() && job.id == progress_.id) copyJobProgress(progress_, job);
  return job;
}

kj::Promise<Refusal> ManagerService::startRebalance(RebalanceJob wanted) {
  if (!supportsMoves())
    co_return Refusal{EOPNOTSUPP, "rebalancing needs feature level 5; run `tfs upgrade`"};
  const auto& config = parts_.osts.config();
  if (wanted.thresholdPercent == 0)
    wanted.thresholdPercent = config.valueOf(kRebalanceThreshold, kRebalanceThresholdDefault);
  if (wanted.thresholdPercent > kRebalanceThreshold.most)
    co_return Refusal{EINVAL, "the threshold must be from 1 to 100"};
  if (!wanted.pool.empty() && striping::findPool(config.pools, wanted.pool) == nullptr)
    co_return Refusal{ENOENT, "there is no pool '" + wanted.pool + "'; see `tfs pool list`"};
  if (active() == nullptr)
    co_return Refusal{status().electing ? EAGAIN : ESRCH, "no trainfs-manager is active"};

  const auto refusal = co_await parts_.config.change([&](ClusterConfig& next) -> Refusal {
    const auto last = jobOf(next);
    if (last.isRunning()) {
      if (last.pool == wanted.pool && last.thresholdPercent == wanted.thresholdPercent)
        return {EALREADY, {}};
      return {EBUSY,
              "a rebalance with other options is running; see `tfs rebalance --status`, or stop "
              "it with `tfs rebalance --cancel`"};
    }
    next.managerJobs = encodeJobRecord({.id = last.id + 1,
                                        .state = RebalanceJob::State::kRunning,
                                        .pool = wanted.pool,
                                        .thresholdPercent = wanted.thresholdPercent,
                                        .automatic = wanted.automatic,
                                        .startedSeconds = parts_.options.wallClock().seconds});
    return {};
  });
  co_return refusal.error == EALREADY ? Refusal{} : refusal;
}

kj::Promise<Refusal> ManagerService::endRebalance(RebalanceJob outcome) {
  if (outcome.state == RebalanceJob::State::kRunning)
    co_return Refusal{EINVAL, "the outcome of the job is missing"};
  co_return co_await parts_.config.change([&](ClusterConfig& next) -> Refusal {
    auto job = jobOf(next);
    if (!job.isRunning() || job.id != outcome.id) return {ESRCH, "no rebalance is running"};
    if (outcome.state != RebalanceJob::State::kCancelled) copyJobProgress(outcome, job);
    job.message = outcome.message;
    job.state = outcome.state;
    job.endedSeconds = parts_.options.wallClock().seconds;
    next.managerJobs = encodeJobRecord(job);
    return {};
  });
}

// ---- waiting until the space reports are accurate ----

kj::Promise<bool> ManagerService::awaitGarbage() {
  const auto isReachable = [&](const striping::PlacedObject& object) {
    return takesChanges(parts_.osts, object.chain);
  };
  std::vector<std::string> keys;
  const auto files = garbage(*parts_.store.snapshot(), kAwaitedGarbageMax);
  for (const auto& file : files)
    if (std::ranges::all_of(striping::objectsOf(file.inode, file.layout, false), isReachable))
      keys.push_back(garbageKey(file.inode, file.layout.generation));
  // The rest may be on OSTs that only seem to be down.
  if (keys.size() < files.size() && hasReturningOsts(parts_.osts)) {
    co_await parts_.timer.afterDelay(kGarbageWaitMax);
    co_return false;
  }
  if (keys.empty()) co_return true;
  for (const auto deadline = parts_.timer.now() + kGarbageWaitMax; parts_.timer.now() < deadline;) {
    co_await parts_.timer.afterDelay(kSettlePoll);
    const auto view = parts_.store.snapshot();
    while (!keys.empty() && !view->get(keys.back())) keys.pop_back();
    if (keys.empty()) co_return files.size() < kAwaitedGarbageMax;
  }
  co_return false;
}

kj::Promise<void> ManagerService::awaitSpace() {
  const auto begun = parts_.timer.now();
  // A renewal carries the report. One that arrives right now was made before this call.
  const auto renewed = begun + kSettlePoll + parts_.options.ostTerm;
  const auto isStale = [&](const auto& entry) {
    return entry.second.active && entry.second.leaseUntil < renewed;
  };
  while (parts_.timer.now() < begun + kSpaceWaitMax &&
         (hasReturningOsts(parts_.osts) || std::ranges::any_of(parts_.osts.all(), isStale)))
    co_await parts_.timer.afterDelay(kSettlePoll);
  // Without the OSTs that a new leader still waits for, any pool could seem balanced.
  if (hasReturningOsts(parts_.osts))
    kj::throwFatalException(
        KJ_EXCEPTION(OVERLOADED, "some OSTs have not registered with the new leader yet"));
}

}  // namespace trainfs::mds
