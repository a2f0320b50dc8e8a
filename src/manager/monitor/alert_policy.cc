#include "manager/monitor/alert_policy.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

namespace trainfs::manager {
namespace {

// The cause is left out, because it has counts and times that change at every check.
auto identityOf(const tfs::HealthFinding& finding) {
  return std::tie(finding.severity, finding.kind, finding.target);
}

Alert::Findings findingsNotIn(Alert::Findings findings, const Alert::Findings& others) {
  std::set<decltype(identityOf(others.front()))> known;
  for (const auto& finding : others) known.insert(identityOf(finding));
  std::erase_if(findings, [&](const auto& finding) { return known.contains(identityOf(finding)); });
  return findings;
}

}  // namespace

Alert::Findings Alert::added() const {
  return findingsNotIn(findings, previous);
}

Alert::Findings Alert::resolved() const {
  return findingsNotIn(previous, findings);
}

void AlertPolicy::observe(Alert::Findings findings, bool isStandby) {
  // A standby that has raised an alarm must also end it.
  const bool isSilent = isStandby && !hasAlarm_;
  if (std::exchange(isSilent_, isSilent) || isSilent) {
    // No manager may have reported the problems that this one finds when it starts or takes over.
    current_ = isSilent || stateOf(findings) == 0 ? findings : Alert::Findings();
    told_ = current_;
    changes_ = 0;
  }
  const Alert change{findings, current_};
  if (!change.added().empty() || !change.resolved().empty()) ++changes_;
  current_ = std::move(findings);
}

std::optional<AlertPolicy::Clock::time_point> AlertPolicy::due() const {
  if (changes_ == 0) return std::nullopt;
  return std::max(retryAt_, restedAt_ - ((kBurst - 1) * interval_));
}

void AlertPolicy::delivered(const Alert& alert, Clock::time_point now) {
  told_ = alert.findings;
  changes_ -= std::min(changes_, alert.changes);
  hasAlarm_ = stateOf(alert.findings) != 0;
  restedAt_ = std::max(restedAt_, now) + interval_;
  retryDelay_ = kRetryFirst;
}

void AlertPolicy::failed(Clock::time_point now) {
  retryAt_ = now + retryDelay_;
  retryDelay_ = std::min<Clock::duration>(2 * retryDelay_, kRetryMax);
}

}  // namespace trainfs::manager
