#include "manager/monitor/alert_channel.h"

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace trainfs::manager {
namespace {

constexpr std::chrono::seconds kAlertmanagerResend{30};
// Enough for the status, and for none of the times that a reply may have.
constexpr size_t kComparedReplyBytes = 15;

AlertPolicy::Options policyFor(const AlertReceiver& receiver, std::chrono::seconds interval) {
  // Alertmanager groups and paces its notifications itself.
  if (receiver.kind == AlertReceiver::Kind::kAlertmanager)
    return {.resendEvery = std::min(interval, kAlertmanagerResend)};
  // Every client can read the record, so it depends on only 16 bits of a hash of the secret.
  const std::string secret = receiver.destination + receiver.routingKey;
  return {.interval = interval,
          .keepsIncidents = receiver.kind == AlertReceiver::Kind::kPagerDuty,
          .recordsNotices = !receiver.isGeneric(),
          .digestSeed = XXH64(secret.data(), secret.size(), 0) & 0xffff};
}

}  // namespace

AlertChannel::AlertChannel(AlertReceiver receiver, AlertOrigin origin,
                           std::chrono::seconds interval)
    : receiver_(std::move(receiver)),
      origin_(std::move(origin)),
      policy_(policyFor(receiver_, interval)) {
  requireProgramFor(receiver_);
  thread_ = std::thread([this] { run(); });
}

void AlertChannel::stop() {
  {
    const MutexLock lock(mutex_);
    isStopping_ = true;
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

AlertRecord AlertChannel::observe(const Alert::Findings& findings, bool isStandby,
                                  const std::optional<AlertRecord>& record) {
  const MutexLock lock(mutex_);
  isHeld_ = true;
  policy_.observe(findings, isStandby, record, AlertPolicy::Clock::now());
  if (policy_.isSilent() && !policy_.due()) status_.failure.clear();
  return policy_.record();
}

void AlertChannel::release() {
  const MutexLock lock(mutex_);
  isHeld_ = false;
  changed_.notify_all();
}

AlertRecord AlertChannel::record() const {
  const MutexLock lock(mutex_);
  return policy_.record();
}

AlertChannel::Status AlertChannel::status() const {
  const MutexLock lock(mutex_);
  return status_;
}

void AlertChannel::note(const Alert& alert, const Delivery& delivery) {
  const auto now = AlertPolicy::Clock::now();
  if (delivery.outcome == Delivery::Outcome::kDelivered) {
    policy_.delivered(alert, now);
    if (delivery.reply.empty()) return;
    ++status_.sent;
    if (!std::exchange(status_.failure, {}).empty())
      spdlog::info("{} accepts alerts again", receiver_.label);
    if (!alert.changedIncidents().empty() || receiver_.isGeneric())
      spdlog::info("alert sent to {}: {}", receiver_.label, summaryOf(origin_.name, alert));
    return;
  }
  if (delivery.outcome == Delivery::Outcome::kRefused) {
    policy_.refused(alert, now);
    spdlog::error("{} has refused an alert, which is not retried: {}", receiver_.label,
                  delivery.reply);
  } else {
    policy_.failed(alert, delivery.retryAfter, now);
    if (!status_.failure.starts_with(delivery.reply.substr(0, kComparedReplyBytes)))
      spdlog::warn("cannot send an alert to {}; retrying: {}", receiver_.label, delivery.reply);
  }
  ++status_.failures;
  status_.failure = delivery.reply;
}

void AlertChannel::run() {
  MutexLock lock(mutex_);
  while (!isStopping_) {
    const auto due = policy_.due();
    if (!due || isHeld_) {
      changed_.wait(lock);
    } else if (AlertPolicy::Clock::now() < *due) {
      changed_.wait_until(lock, *due);
    } else {
      const Alert alert = policy_.next();
      lock.unlock();
      const Delivery delivery =
          deliverAlert(receiver_, {origin_.name, origin_.manager, std::chrono::system_clock::now()},
                       alert, [this] { return isStopping_.load(); });
      lock.lock();
      if (!isStopping_) note(alert, delivery);
    }
  }
}

}  // namespace trainfs::manager
