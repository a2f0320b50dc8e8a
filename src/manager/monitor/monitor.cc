#include "manager/monitor/monitor.h"

#include <algorithm>
#include <future>
#include <set>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/health/clock_health.h"
#include "admin/services/activity_client.h"
#include "admin/services/manager_client.h"
#include "auth/keyring.h"
#include "manager/core/counters.h"
#include "manager/monitor/alert_sender.h"
#include "manager/monitor/health_metrics.h"
#include "manager/monitor/status_page.h"
#include "manager/monitor/web_access.h"
#include "manager/monitor/web_server.h"
#include "trainfs/base/config.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/process/server_process.h"

namespace trainfs::manager {
namespace {

constexpr const char* kDefaultWebListen = "127.0.0.1:7170";
constexpr std::chrono::seconds kProbeEvery{60};
constexpr std::chrono::minutes kClocksEvery{10};
constexpr int kChecksPerKeyCheck = 3;
constexpr Milliseconds kFinishWait{300};

bool isWebOff(const std::string& at) {
  return parseBoolean(at) == false || lowerCase(at) == "none";
}

std::string checkWebAddress(const std::string& at) {
  return isWebOff(at) || checkMetricsAddress(at).empty() ? "" : "must be HOST:PORT, :PORT or off";
}

}  // namespace

void MonitorConfig::declare(ProgramOptions& options) {
  options.add(
      "web-listen", webListen,
      std::string("serve the web page on HOST:PORT, or off (default: ") + kDefaultWebListen + ")",
      checkWebAddress);
  options.add("web-token-file", webTokenFile,
              "file with the token that the web page requires; needed beyond loopback",
              [](const std::string& path) {
                std::string token;
                const auto wrong = path.empty() ? "" : readWebToken(path, token);
                return wrong.empty() ? "" : "must name a file with a token: " + wrong;
              });
  alerts.declare(options);
  options.add("check-interval", checkSeconds, "time between checks of the health and the load", 1,
              300, ValueUnit::kSeconds);
  options.checkTogether([this] { return check(); });
}

std::string MonitorConfig::check() const {
  try {
    alerts.receivers();
  } catch (const std::runtime_error& error) {
    return error.what();
  }
  HostPort place;
  if (webListen.empty() || isWebOff(webListen) || !webTokenFile.empty() ||
      (parseListenAddress(webListen, 0, place) && isLoopbackHost(place.host)))
    return {};
  return "web-listen=" + webListen +
         " is beyond loopback, so it needs web-token-file; make a token with: openssl rand -hex 16";
}

class Monitor::Impl {
 public:
  Impl(const MonitorConfig& config, Parts parts)
      : parts_(std::move(parts)),
        source_(tfs::mountFrom(parts_.source)),
        interval_(config.checkSeconds),
        alerts_(config.alerts, source_.fsname, parts_.managerName) {
    // Without a reading, the first check would resolve an open alert about a clock.
    if (alerts_.hasReceivers()) nextClockCheck_ = Clock::now();
    if (!isWebOff(config.webListen)) serveWeb(config);
  }

  void start() {
    loops_.push_back(std::async(std::launch::async, [this] { repeat(&Impl::checkHealth); }));
    loops_.push_back(std::async(std::launch::async, [this] { repeat(&Impl::checkLoad); }));
  }

  void fillMetrics(MetricsPage& page) const {
    fillHealthMetrics(page, source_.fsname, state_.view());
    alerts_.fillMetrics(page);
  }

  void stopAlerts() { alerts_.stop(); }

  bool finish() {
    const auto deadline = Clock::now() + kFinishWait;
    const bool haveEnded = std::ranges::all_of(loops_, [deadline](const auto& loop) {
      return loop.wait_until(deadline) == std::future_status::ready;
    });
    return haveEnded && alerts_.isIdle(kFinishWait);
  }

 private:
  // Another manager on this node may have the default port.
  void serveWeb(const MonitorConfig& config) {
    std::string token;
    if (const auto wrong =
            config.webTokenFile.empty() ? "" : readWebToken(config.webTokenFile, token);
        !wrong.empty())
      throw std::runtime_error(wrong);
    const std::string at = config.webListen.empty() ? kDefaultWebListen : config.webListen;
    try {
      web_ = std::make_unique<WebServer>(
          at, token,
          WebServer::Content{[this] {
                               return statusPage(source_, parts_.managerName, state_.view(),
                                                 Clock::now());
                             },
                             [this] { return statusJson(source_, state_.view()); }});
      spdlog::info("serving the web page on port {}", web_->port());
    } catch (const std::runtime_error& error) {
      if (!config.webListen.empty()) throw;
      spdlog::info("{}; choose another with web-listen", error.what());
    }
  }

  void repeat(Milliseconds (Impl::*check)()) {
    const ServerProcess::KjLog kjLog;
    for (auto due = Clock::now(); !parts_.stop.isRaised();) {
      Milliseconds interval = interval_;
      try {
        // The key file can appear or change while the manager runs.
        tfs::useKeyring(source_, parts_.keyring->credential() ? parts_.keyring : nullptr);
        interval = (this->*check)();
      } catch (const kj::Exception& exception) {
        spdlog::warn("a check has failed: {}", words(exception));
      } catch (const std::exception& error) {
        spdlog::warn("a check has failed: {}", error.what());
      }
      due += interval;
      if (due < Clock::now()) due = Clock::now() + interval;
      parts_.stop.sleep(std::chrono::ceil<Milliseconds>(due - Clock::now()));
    }
  }

  // The servers of the source may have been replaced since.
  tfs::Mount present() const {
    tfs::Mount mount = source_;
    const auto health = state_.view().health;
    if (!health) return mount;
    const auto& first = health->report.survey.mdts.front();
    for (const auto& replica : first.replicas)
      if (std::ranges::count(mount.servers, replica.address) == 0)
        mount.servers.push_back(replica.address);
    if (const auto* leader = first.leader())
      std::ranges::partition(mount.servers,
                             [&](const auto& each) { return each == leader->address; });
    return mount;
  }

  // Connecting to every OSS is the costly part of a check, so an OST that is well is probed rarely.
  std::map<uint32_t, std::string> probe(const tfs::ClusterStatus& status) {
    auto ports = tfs::portsInUse(status);
    if (Clock::now() >= nextProbe_) {
      nextProbe_ = Clock::now() + kProbeEvery;
    } else {
      std::set<uint32_t> well;
      for (const auto& ost : status.osts)
        if (ost.active && !unreachable_.contains(ost.index)) well.insert(ost.index);
      std::erase_if(ports, [&](const tfs::DataPort& port) { return well.contains(port.ost); });
    }
    return unreachable_ = tfs::probeOsts(ports);
  }

  // A reading makes every OSS sample its host's counters for a minute.
  tfs::CheckResult checkClocks(const tfs::Mount& mount, const tfs::ClusterSurvey& survey) {
    if (Clock::now() < nextClockCheck_ || !survey.status.error.empty()) return skews_;
    skews_ = tfs::checkClockSkew(mount, survey);
    nextClockCheck_ = Clock::now() + (skews_.findings.empty() ? kClocksEvery : kProbeEvery);
    return skews_;
  }

  // It can list all keys and all sessions. A failure does not end the alerts of the last result.
  tfs::CheckResult checkKeys(const tfs::Mount& mount, const tfs::ClusterSurvey& survey) {
    if (keyChecks_++ % kChecksPerKeyCheck != 0) return keys_;
    auto result = tfs::checkKeys(mount, survey);
    if (result.hasFailed) result.findings = keys_.findings;
    return keys_ = std::move(result);
  }

  Milliseconds checkHealth() {
    const tfs::Mount mount = present();
    // This process is a manager, also before MDT0 has heard of it, and knows its own failed alerts.
    const tfs::HealthChecks checks{
        .probe = [this](const auto& status) { return probe(status); },
        .clocks = [this](const auto& at, const auto& survey) { return checkClocks(at, survey); },
        .keys = [this](const auto& at, const auto& survey) { return checkKeys(at, survey); },
        .manager = [](const auto&, const auto&) { return tfs::CheckResult(); },
        .showsPaths = false};
    HealthSnapshot health{.report = tfs::examineHealth(mount, checks)};
    if (health.report.survey.status.error.empty())
      if (auto reply = tfs::askManager(mount); !reply.error)
        health.managers = std::move(reply.status);
    health.at = WallClock::now();
    const bool isStandby = !parts_.counters.active && health.managers &&
                           (!health.managers->active.empty() || health.managers->electing);
    if (!parts_.stop.isRaised()) alerts_.observe(mount, health.report, isStandby);
    for (auto& failure : alerts_.failures()) health.report.findings.push_back(std::move(failure));
    state_.setHealth(std::move(health));
    return interval_;
  }

  Milliseconds checkLoad() {
    auto reply = tfs::askActivity(present(), tfs::topQuery(tfs::TopBy::kJob));
    LoadSnapshot load{reply.error.message, {}};
    if (!reply.error) {
      load.jobs = tfs::makeTopTable(source_, tfs::TopBy::kJob, tfs::TopSort::kWait,
                                    lastView_.value_or(reply.view), reply.view);
      lastView_ = std::move(reply.view);
    }
    state_.setLoad(std::move(load), Clock::now());
    return lastView_ ? tfs::wholeIntervals(interval_, *lastView_) : interval_;
  }

  const Parts parts_;
  const tfs::Mount source_;
  const std::chrono::seconds interval_;
  WatchedState state_;
  AlertSender alerts_;
  std::unique_ptr<WebServer> web_;
  // Of the two loops.
  std::map<uint32_t, std::string> unreachable_;
  Clock::time_point nextProbe_;
  tfs::CheckResult skews_, keys_;
  uint64_t keyChecks_ = 0;
  Clock::time_point nextClockCheck_ = Clock::now() + kProbeEvery;
  std::optional<activity::View> lastView_;
  std::vector<std::future<void>> loops_;
};

Monitor::Monitor(const MonitorConfig& config, Parts parts)
    : impl_(std::make_unique<Impl>(config, std::move(parts))) {}

Monitor::~Monitor() = default;

void Monitor::start() {
  impl_->start();
}

void Monitor::fillMetrics(MetricsPage& page) const {
  impl_->fillMetrics(page);
}

void Monitor::stopAlerts() {
  impl_->stopAlerts();
}

bool Monitor::finish() {
  return impl_->finish();
}

}  // namespace trainfs::manager
