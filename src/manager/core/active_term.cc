#include "manager/core/active_term.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "activity/alert_parameters.h"
#include "backup_formats/snapshot_schedules.h"
#include "protocol/pages.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/process/server_process.h"

namespace trainfs::manager {
namespace {

constexpr Milliseconds kPolicyRetryMin{500}, kPolicyRetryMax{8000};
constexpr Milliseconds kBusyAfterChange{5000};
// A policy that sleeps longer closes its connections.
constexpr Milliseconds kConnectedSleepMax{20'000};
constexpr Milliseconds kSleepMax = std::chrono::hours(24);

}  // namespace

class ActiveTerm::Context final : public PolicyContext {
 public:
  Context(ActiveTerm& term, std::string policy)
      : term_(term),
        policy_(std::move(policy)),
        cluster_(term.directory_, term.stop_),
        moves_(term.movers_, policy_, term.stop_, [this] { cluster_.keepAlive(); }) {}
  // NOLINTNEXTLINE(modernize-use-equals-default): the destructor of Cluster may throw
  ~Context() noexcept override {}

  Cluster& cluster() override { return cluster_; }
  MoveQueue& moves() override { return moves_; }
  const StopSignal& stop() const override { return term_.stop_; }
  uint64_t configVersion() const override { return term_.configVersion_; }

  void report(std::vector<Activity> activities) override {
    const std::lock_guard lock(term_.mutex_);
    auto& reported = term_.activities_[policy_];
    if (reported != activities) term_.changed_ = Clock::now();
    reported = std::move(activities);
  }
  void report(const RebalanceJob& progress) override {
    const std::lock_guard lock(term_.mutex_);
    if (term_.rebalance_ != progress) term_.changed_ = Clock::now();
    term_.rebalance_ = progress;
  }

 private:
  ActiveTerm& term_;
  const std::string policy_;
  Cluster cluster_;
  MoveQueue moves_;
};

ActiveTerm::ActiveTerm(Movers::Options movers, ServerDirectory& directory, Counters& counters)
    : clientName_(movers.clientName),
      directory_(directory),
      counters_(counters),
      movers_(std::move(movers), directory, counters) {}

ActiveTerm::~ActiveTerm() {
  {
    const std::lock_guard lock(mutex_);
    stop_.raise();
  }
  woken_.notify_all();
  for (auto& thread : threads_) thread.join();
}

void ActiveTerm::configure(const ClusterConfig& config) {
  movers_.setRate(config.valueOf(kMoveRate, 0) * kMiB);
  // Schedules record their status often, and a policy that is woken scans all files again.
  auto settings = config;
  settings.version = 0;
  std::erase_if(settings.parameters, [](const Parameter& each) {
    return backup::isRunStatus(each) || activity::isAlertParameter(each.name);
  });
  if (settings_ == settings) return;
  settings_ = std::move(settings);
  const std::lock_guard lock(mutex_);
  configVersion_ = config.version;
  changed_ = Clock::now();
  woken_.notify_all();
}

void ActiveTerm::start(std::unique_ptr<Policy> policy) {
  counters_.add(policy->name(), {});
  threads_.emplace_back([this, policy = std::move(policy)] { runPolicy(*policy); });
}

ActiveTerm::Report ActiveTerm::report() {
  const std::lock_guard lock(mutex_);
  Report report{.rebalance = rebalance_, .isBusy = Clock::now() < changed_ + kBusyAfterChange};
  for (const auto& [policy, activities] : activities_)
    report.activities.insert(report.activities.end(), activities.begin(), activities.end());
  return report;
}

void ActiveTerm::runPolicy(Policy& policy) {
  const ServerProcess::KjLog kjLog;
  Context context(*this, policy.name());
  std::call_once(evicted_, [&] { evictFormerManagers(context.cluster()); });
  Milliseconds retry = kPolicyRetryMin;
  std::string lastError;
  while (!stop_.isRaised()) {
    const uint64_t version = configVersion_;
    Milliseconds delay = retry;
    std::string error;
    try {
      delay = policy.run(context);
    } catch (const kj::Exception& exception) {
      error = words(exception);
    } catch (const std::exception& exception) {
      error = exception.what();
    }
    context.moves().cancel();
    if (stop_.isRaised()) break;
    if (!error.empty()) counters_.add(policy.name(), {.errors = 1});
    if (!error.empty() && error != lastError)
      spdlog::warn("{}: {}; retrying", policy.name(), error);
    retry = error.empty() ? kPolicyRetryMin : std::min(2 * retry, kPolicyRetryMax);
    if (!error.empty() || delay > kConnectedSleepMax) context.cluster().disconnect();
    lastError = error;

    std::unique_lock lock(mutex_);
    woken_.wait_for(lock, std::min(delay, kSleepMax),
                    [&] { return stop_.isRaised() || configVersion_ != version; });
  }
}

// The session of a manager that has died reserves its files and the space of their new copies.
// The MDS would evict it only after a minute.
void ActiveTerm::evictFormerManagers(Cluster& cluster) {
  try {
    for (const uint16_t mdt : cluster.state(kStatusSummary).mdts) {
      const auto reply = fetchStatus(cluster.mds(mdt), kStatusSessions,
                                     [&](auto& request) { return cluster.call(request); });
      for (const auto session : joinedStatus(*reply).getSessions()) {
        const std::string name = session.getClientName().cStr();
        if (!name.starts_with(kSessionPrefix) || name == clientName_) continue;
        spdlog::info("evicting the session of the former manager {:?} from MDT {}", name, mdt);
        auto request = cluster.mds(mdt).evictSessionRequest();
        request.setSession(session.getId());
        cluster.call(request);
      }
    }
  } catch (const kj::Exception& exception) {
    if (!stop_.isRaised())
      spdlog::info("cannot evict the sessions of former managers yet: {}", words(exception));
    cluster.disconnect();
  }
}

}  // namespace trainfs::manager
