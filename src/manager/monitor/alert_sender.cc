#include "manager/monitor/alert_sender.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <future>
#include <utility>

#include "activity/alert_parameters.h"
#include "admin/services/config_client.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/process/metrics.h"
#include "trainfs/process/server_process.h"

namespace trainfs::manager {
namespace {

constexpr std::chrono::seconds kStoreRetry{30}, kStoreWait{2};
// An MDS of an older release decodes 1,024 parameters, of which others can take 913.
constexpr size_t kRecordsMax = 96;
static_assert(kRecordsMax <= activity::kAlertParametersMax);

std::string recordPrefixOf(const AlertReceiver& receiver) {
  std::string prefix = std::string(activity::kAlertParameterPrefix) + receiver.label + ".";
  std::erase(prefix, ' ');
  return prefix;
}

AlertRecord recordIn(const ClusterConfig& config, const AlertReceiver& receiver) {
  const std::string prefix = recordPrefixOf(receiver);
  AlertRecord record;
  for (const auto& parameter : config.parameters)
    if (parameter.name.starts_with(prefix))
      record[parameter.name.substr(prefix.size())] = parameter.value;
  return record;
}

AlertOrigin originFor(const AlertReceiver& receiver, const AlertConfig& config,
                      const std::string& fsname, const std::string& manager) {
  return {receiver.isGeneric() || config.name.empty() ? fsname : config.name, manager,
          std::chrono::system_clock::now()};
}

// Notices do not page, and a receiver is not told of its own failure.
Alert::Findings findingsFor(const AlertReceiver& receiver, Alert::Findings findings) {
  std::erase_if(findings, [&](const auto& finding) {
    return (receiver.kind == AlertReceiver::Kind::kPagerDuty &&
            finding.severity == tfs::Severity::kNotice) ||
           (finding.kind == tfs::kUndeliveredKind && finding.target == receiver.label);
  });
  return findings;
}

AlertSender::Changes changesOf(const AlertReceiver& receiver, const AlertRecord& stored,
                               const AlertRecord& wanted) {
  AlertSender::Changes changes;
  const std::string prefix = recordPrefixOf(receiver);
  for (const auto& [incident, digest] : stored)
    if (!wanted.contains(incident)) changes[prefix + incident] = std::nullopt;
  for (const auto& [incident, digest] : wanted)
    if (const auto old = stored.find(incident); old == stored.end() || old->second != digest)
      changes[prefix + incident] = digest;
  return changes;
}

// Removals come first, because they make room. Returns why it has failed.
std::string writeRecords(const tfs::Mount& mount, const AlertSender::Changes& changes) {
  const ServerProcess::KjLog kjLog;
  try {
    for (const bool isRemoval : {true, false})
      for (const auto& [name, digest] : changes) {
        if (digest.has_value() == isRemoval) continue;
        if (const auto failure = tfs::setParameter(mount, name, digest)) return failure.message;
      }
  } catch (const kj::Exception& exception) {
    return words(exception);
  } catch (const std::exception& error) {
    return error.what();
  }
  return {};
}

}  // namespace

AlertSender::AlertSender(const AlertConfig& config, const std::string& fsname,
                         const std::string& manager)
    : filter_(std::chrono::seconds(config.delaySeconds)) {
  for (const auto& receiver : config.receivers())
    channels_.push_back(
        std::make_unique<AlertChannel>(receiver, originFor(receiver, config, fsname, manager),
                                       std::chrono::seconds(config.intervalSeconds)));
}

void AlertSender::observe(const tfs::Mount& mount, const tfs::HealthReport& report,
                          bool isStandby) {
  const MutexLock lock(mutex_);
  const auto& status = report.survey.status;
  const bool isOutage = !status.error.empty();
  const auto now = AlertFilter::Clock::now();
  std::optional<Incidents> recorded;
  if (!isOutage && (!std::exchange(hasBeenSender_, !isStandby) || isStandby)) {
    recorded.emplace();
    for (const auto& channel : channels_)
      if (!channel->receiver().isGeneric())
        for (const auto& [incident, digest] : recordIn(status.config, channel->receiver()))
          recorded->insert(incident);
  }
  Alert::Findings all = report.findings;
  for (auto& failure : failures()) all.push_back(std::move(failure));
  const auto lasting =
      isOutage ? filter_.updateInOutage(all, now) : filter_.update(all, recorded, now);
  Changes changes;
  for (const auto& channel : channels_) {
    const AlertReceiver& receiver = channel->receiver();
    const auto stored = isOutage ? std::nullopt : std::optional(recordIn(status.config, receiver));
    auto wanted = channel->observe(
        receiver.isGeneric() ? report.findings : findingsFor(receiver, lasting), isStandby, stored);
    if (!channel->status().failure.empty()) wanted[activity::kFailingRecord] = 1;
    if (stored) changes.merge(changesOf(receiver, *stored, wanted));
  }
  // Otherwise `tfs health` would go on naming a receiver that the operator has taken out.
  for (const auto& parameter : status.config.parameters)
    if (!activity::failingReceiverOf(parameter.name).empty() && !isOwnRecord(parameter.name))
      changes[parameter.name] = std::nullopt;
  lastAsSender_.reset();
  if (!isStandby && !isOutage && hasReceivers()) lastAsSender_ = Check{mount, status.config};
  if (!isStandby && !changes.empty()) store(mount, status.config, std::move(changes));
  for (const auto& channel : channels_) channel->release();
}

// Alerts go out even if this fails or stalls. A later check stores what is missing.
void AlertSender::store(const tfs::Mount& mount, const ClusterConfig& config, Changes changes) {
  if (!isIdle({})) return;
  if (storing_.valid()) {
    const std::string failure = storing_.get();
    if (!failure.empty()) nextStore_ = AlertFilter::Clock::now() + kStoreRetry;
    if (std::exchange(storeFailure_, failure) != failure && !failure.empty())
      spdlog::warn(
          "cannot record an alert in MDT0000, so the next manager may repeat it or leave it "
          "open: {}",
          failure);
  }
  if (AlertFilter::Clock::now() < nextStore_) return;
  std::set<std::string> names;
  for (const auto& parameter : config.parameters)
    if (activity::isAlertParameter(parameter.name)) names.insert(parameter.name);
  // Another manager may still have these receivers, so their records go only if room is short.
  if (names.size() > kRecordsMax / 2)
    for (const auto& name : names)
      if (!isOwnRecord(name)) changes[name] = std::nullopt;
  size_t count = names.size();
  std::erase_if(changes, [&](const auto& change) {
    return change.second && !names.contains(change.first) && ++count > kRecordsMax;
  });
  storing_ = std::async(std::launch::async, writeRecords, mount, std::move(changes));
  storing_.wait_for(kStoreWait);
}

bool AlertSender::isOwnRecord(const std::string& name) const {
  return std::ranges::any_of(channels_, [&](const auto& channel) {
    return name.starts_with(recordPrefixOf(channel->receiver()));
  });
}

bool AlertSender::isIdle(std::chrono::milliseconds wait) const {
  return !storing_.valid() || storing_.wait_for(wait) == std::future_status::ready;
}

Alert::Findings AlertSender::failures() const {
  Alert::Findings notices;
  for (const auto& channel : channels_) {
    auto failure = channel->status().failure;
    if (failure.empty()) continue;
    if (channel->receiver().kind == AlertReceiver::Kind::kCommand)
      failure.resize(std::min(failure.find(':'), failure.size()));
    notices.push_back(tfs::undeliveredNotice(channel->receiver().label, failure));
  }
  return notices;
}

void AlertSender::fillMetrics(MetricsPage& page) const {
  for (const auto& channel : channels_) {
    const MetricsPage::Labels labels = {{"destination", channel->receiver().label}};
    const auto status = channel->status();
    page.counter("trainfs_manager_alerts_total", "Alerts that were delivered", labels, status.sent);
    page.counter("trainfs_manager_alert_failures_total", "Attempts to deliver an alert that failed",
                 labels, status.failures);
    page.gauge("trainfs_manager_alerts_failing", "1 if the last attempt to deliver an alert failed",
               labels, status.failure.empty() ? 0 : 1);
  }
}

void AlertSender::stop() {
  for (const auto& channel : channels_) channel->stop();
  const MutexLock lock(mutex_);
  if (!lastAsSender_) return;
  Changes changes;
  for (const auto& channel : channels_) {
    const AlertReceiver& receiver = channel->receiver();
    changes.merge(
        changesOf(receiver, recordIn(lastAsSender_->config, receiver), channel->record()));
  }
  if (!changes.empty()) store(lastAsSender_->mount, lastAsSender_->config, std::move(changes));
}

int sendTestAlerts(const AlertConfig& config, const std::string& fsname,
                   const std::string& manager) {
  const auto receivers = config.receivers();
  std::ranges::for_each(receivers, requireProgramFor);
  std::vector<std::future<Delivery>> deliveries;
  for (const auto& receiver : receivers)
    deliveries.push_back(std::async(std::launch::async, [&] {
      const auto origin = originFor(receiver, config, fsname, manager);
      return deliverAlert(receiver, origin, testAlert(origin), isStopPending);
    }));
  int status = 0;
  for (size_t i = 0; i < receivers.size(); ++i) {
    const Delivery delivery = deliveries[i].get();
    if (isStopPending()) return 1;
    const char* verdict = delivery.outcome == Delivery::Outcome::kRefused ? "refused" : "failed";
    if (delivery.outcome == Delivery::Outcome::kDelivered)
      verdict = "accepted";
    else
      status = 1;
    fmt::print("{}: {}: {}\n", receivers[i].label, verdict, delivery.reply);
  }
  return status;
}

}  // namespace trainfs::manager
