#include "manager/monitor/alert_policy.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "admin/health/health_report.h"

namespace trainfs::manager {
namespace {

std::optional<tfs::HealthFinding> standInFor(const std::string& incident) {
  const size_t dot = incident.find('.');
  const auto* name = std::ranges::find(tfs::kSeverityNames, incident.substr(0, dot));
  if (dot == std::string::npos || name == tfs::kSeverityNames.end()) return std::nullopt;
  tfs::HealthFinding finding;
  finding.severity = static_cast<tfs::Severity>(name - tfs::kSeverityNames.begin());
  finding.kind = incident.substr(dot + 1);
  return finding;
}

}  // namespace

void AlertPolicy::observe(Alert::Findings findings, bool isStandby,
                          const std::optional<AlertRecord>& record, Clock::time_point now) {
  // A standby that has reported an outage of MDT0000 must also report its end.
  const bool toldOutage = stateOf(told_) == static_cast<int>(tfs::Severity::kUnavailable) ||
                          unsure_.contains(kOutageIncident);
  hasAlarm_ = !record || (hasAlarm_ && toldOutage);
  const bool wasSilent = std::exchange(isSilent_, isStandby && !hasAlarm_);
  if (isSilent_) {
    hasRecalled_ = hasSent_ = false;
    unsure_.clear();
  }
  if (!record) hasRecalled_ = false;  // another manager may reach MDT0000
  noteEnded(findings, now);
  if (!Alert{findings, current_}.changedIncidents().empty()) ++changes_;
  current_ = std::move(findings);
  if (record && !std::exchange(hasSeenRecord_, true))
    endsOutage_ = options_.keepsIncidents && !record->contains(kOutageIncident) &&
                  !byIncident(current_).contains(kOutageIncident);
  if (!isSilent_) endsOutage_ = false;
  const bool recalls = record && !hasRecalled_;
  if (recalls) {
    recall(*record);
    hasRecalled_ = !isSilent_;
  }
  if (isSilent_ || wasSilent || recalls)
    changes_ = !isSilent_ && (isBehind() || !unsure_.empty()) ? std::max<uint64_t>(changes_, 1) : 0;
}

uint64_t AlertPolicy::digestOf(const Alert::Findings& findings) const {
  uint64_t sum = 0;
  for (const auto& finding : findings)
    sum += XXH64(finding.target.data(), finding.target.size(), options_.digestSeed);
  return std::max<uint64_t>(sum, 1);
}

// What this manager has sent itself is newer than the record.
void AlertPolicy::recall(const AlertRecord& record) {
  if (!hasSent_) told_.clear();
  const auto own = byIncident(told_), present = byIncident(current_);
  for (const auto& [incident, digest] : record) {
    const auto standIn = standInFor(incident);
    if (!standIn || own.contains(incident)) continue;
    const auto found = present.find(incident);
    if (found != present.end() && digest == digestOf(found->second))
      told_.insert(told_.end(), found->second.begin(), found->second.end());
    else if (found == present.end() || digest != 0)
      told_.push_back(*standIn);
    else if (options_.keepsIncidents)
      unsure_.insert(incident);
  }
  if (!options_.recordsNotices && !hasSent_ && (stateOf(current_) == 0 || !told_.empty()))
    for (const auto& finding : current_)
      if (finding.severity == tfs::Severity::kNotice) told_.push_back(finding);
  sortWorstFirst(told_);
  if (options_.keepsIncidents && !isSilent_ && !present.contains(kOutageIncident))
    unsure_.insert(kOutageIncident);
}

AlertRecord AlertPolicy::record() const {
  AlertRecord record;
  if (options_.resendEvery != Clock::duration()) return record;
  for (const auto& finding : current_) record[incidentOf(finding)] = 0;
  for (const auto& [incident, findings] : byIncident(told_)) record[incident] = digestOf(findings);
  for (const auto& incident : unsure_)
    if (incident != kOutageIncident) record[incident] = 0;
  if (!options_.recordsNotices)
    std::erase_if(record, [](const auto& each) { return each.first.starts_with("notice."); });
  return record;
}

// A standby notes them too, so that it can resolve them if it takes over.
void AlertPolicy::noteEnded(const Alert::Findings& findings, Clock::time_point now) {
  if (options_.resendEvery == Clock::duration()) return;
  std::erase_if(ended_,
                [&](const auto& each) { return now - each.second.second > kResendEndedFor; });
  for (const auto& finding : findings) ended_.erase(identityOf(finding));
  for (const auto& finding : Alert{findings, current_}.resolved())
    if (ended_.size() < kEndedMax) ended_[identityOf(finding)] = {finding, now};
}

std::optional<AlertPolicy::Clock::time_point> AlertPolicy::due() const {
  if (isSilent_) return endsOutage_ ? std::optional(retryAt_) : std::nullopt;
  if (changes_ != 0) return std::max(retryAt_, restedAt_ - ((kBurst - 1) * options_.interval));
  const bool hasFailed = retryDelay_ != kRetryFirst;
  if (options_.resendEvery == Clock::duration() ||
      (current_.empty() && ended_.empty() && !hasFailed))
    return std::nullopt;
  return std::max(retryAt_, resendAt_);
}

Alert AlertPolicy::next() const {
  if (isSilent_) return {.unsure = {kOutageIncident}};
  Alert alert{.findings = current_, .previous = told_, .changes = changes_, .unsure = unsure_};
  for (const auto& [identity, ended] : ended_) alert.ended.push_back(ended.first);
  return alert;
}

void AlertPolicy::delivered(const Alert& alert, Clock::time_point now) {
  retryDelay_ = kRetryFirst;
  endsOutage_ = false;
  restedAt_ = std::max(restedAt_, now) + options_.interval;
  resendAt_ = now + options_.resendEvery;
  // The record was read while this alert was in flight, and may have more for the next one.
  const bool isSuperseded = !Alert{told_, alert.previous}.changedIncidents().empty();
  const auto sent = byIncident(alert.findings), before = byIncident(alert.previous);
  std::erase_if(told_, [&](const auto& finding) {
    return !isSuperseded || sent.contains(incidentOf(finding)) ||
           before.contains(incidentOf(finding));
  });
  told_.insert(told_.begin(), alert.findings.begin(), alert.findings.end());
  sortWorstFirst(told_);
  hasSent_ = true;
  for (const auto& incident : alert.unsure) unsure_.erase(incident);
  changes_ -= std::min(changes_, alert.changes);
  if (changes_ == 0 && (isBehind() || !unsure_.empty())) changes_ = 1;
}

void AlertPolicy::noteUnsure(const Alert& alert) {
  if (options_.keepsIncidents) unsure_.merge(alert.changedIncidents());
}

void AlertPolicy::failed(const Alert& alert, Clock::duration retryAfter, Clock::time_point now) {
  noteUnsure(alert);
  retryAt_ = now + std::clamp<Clock::duration>(retryAfter, retryDelay_, kRetryAfterMax);
  retryDelay_ = std::min<Clock::duration>(2 * retryDelay_, kRetryMax);
}

void AlertPolicy::refused(const Alert& alert, Clock::time_point now) {
  noteUnsure(alert);
  retryDelay_ = kRetryFirst;
  endsOutage_ = false;
  changes_ -= std::min(changes_, alert.changes);
  restedAt_ = std::max(restedAt_, now) + options_.interval;
  resendAt_ = now + kResendAfterRefusal;
}

}  // namespace trainfs::manager
