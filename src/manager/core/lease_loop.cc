#include "manager/core/lease_loop.h"

#include <random>
#include <utility>

#include "protocol/manager_wire.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

// How long MDT0 may hold a request if nothing changes. The next request carries a new report.
constexpr uint32_t kIdleWaitMilliseconds = 3000, kBusyWaitMilliseconds = 250;
constexpr kj::Duration kLeadTimeoutMargin = 2 * kj::SECONDS;
constexpr Milliseconds kReconnectMin{100}, kReconnectMax{1000};

uint64_t randomManagerId() {
  std::random_device device;
  return (uint64_t{device()} << 32) | device();
}

}  // namespace

LeaseLoop::LeaseLoop(Options options, ServerDirectory& directory, Counters& counters,
                     const StopSignal& stop)
    : options_(std::move(options)),
      directory_(directory),
      counters_(counters),
      stop_(stop),
      id_(randomManagerId()),
      cluster_(directory, stop) {}

void LeaseLoop::run() {
  for (Milliseconds delay = kReconnectMin; !stop_.isRaised();) {
    try {
      renew();
      cluster_.keepAlive();
      delay = kReconnectMin;
    } catch (const kj::Exception& exception) {
      if (stop_.isRaised()) break;
      counters_.connected = false;
      cluster_.disconnect();
      if (Clock::now() >= leaseUntil_) deactivate();
      if (exception.getType() == kj::Exception::Type::UNIMPLEMENTED)
        announce("waiting for feature level 5: the MDS runs an older release");
      else if (!term_)
        announce("cannot reach " + directory_.fsname() + "; retrying: " + words(exception));
      stop_.sleep(delay);
      delay = std::min(2 * delay, kReconnectMax);
    }
  }
  // The moves end before the connection closes, which passes the lease on.
  deactivate();
  cluster_.disconnect();
}

void LeaseLoop::renew() {
  auto request = cluster_.managerService(0).leadRequest();
  request.setId(id_);
  request.setName(options_.name);
  request.setWasActive(term_ != nullptr);
  request.setConfigVersion(configVersion_);
  uint32_t wait = counters_.connected ? kIdleWaitMilliseconds : 0;
  if (term_) {
    const auto report = term_->report();
    encodeActivities(report.activities, request.initActivities(report.activities.size()));
    encodeRebalanceJob(report.rebalance, request.initRebalance());
    if (report.isBusy) wait = std::min(wait, kBusyWaitMilliseconds);
  }
  request.setWaitMilliseconds(wait);
  const auto sent = Clock::now();
  const auto reply = cluster_.call(request, (wait * kj::MILLISECONDS) + kLeadTimeoutMargin);
  counters_.connected = true;

  if (!reply.getActive()) {
    deactivate();
    configVersion_ = reply.getConfigVersion();
    announce(reply.getFeatureLevel() < kLevelRelocation
                 ? "waiting for feature level 5; run `tfs upgrade` to enable the manager"
                 : "standing by for " + directory_.fsname());
    return;
  }
  leaseUntil_ = sent + Milliseconds(reply.getLeaseMilliseconds());
  if (!term_) {
    activate();
  } else if (reply.getConfigVersion() != configVersion_) {
    const auto config = cluster_.state(kStatusSummary).map.config;
    configVersion_ = config.version;
    term_->configure(config);
  }
}

void LeaseLoop::activate() {
  const auto config = cluster_.state(kStatusSummary).map.config;
  configVersion_ = config.version;
  const auto clientName = fmt::format("{}{} {:016x}", kSessionPrefix, options_.name, id_);
  term_ = std::make_unique<ActiveTerm>(Movers::Options{options_.movers, clientName}, directory_,
                                       counters_);
  term_->configure(config);
  counters_.active = true;
  announce("active for " + directory_.fsname());
  for (auto& policy : options_.makePolicies()) term_->start(std::move(policy));
}

void LeaseLoop::deactivate() {
  if (term_ && !stop_.isRaised()) spdlog::warn("lost the lease; cancelling the moves in flight");
  term_ = nullptr;
  counters_.active = false;
}

void LeaseLoop::announce(const std::string& role) {
  if (std::exchange(role_, role) == role) return;
  spdlog::info("{}", role);
  options_.onRole(role);
}

}  // namespace trainfs::manager
