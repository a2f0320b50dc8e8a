#include "manager/monitor/alert_filter.h"

namespace trainfs::manager {

Alert::Findings AlertFilter::update(const Alert::Findings& findings,
                                    const std::optional<Incidents>& recorded,
                                    Clock::time_point now) {
  std::set<FindingIdentity> present;
  for (const auto& finding : findings) {
    present.insert(identityOf(finding));
    entries_[identityOf(finding)].finding = finding;
  }
  Alert::Findings passing;
  for (auto& [identity, entry] : entries_) {
    const bool isPresent = present.contains(identity);
    if (!entry.differsSince) entry.differsSince = now;
    const bool isSettled =
        recorded && (!isPresent || recorded->contains(incidentOf(entry.finding)));
    if (isSettled || now - *entry.differsSince >= delay_) entry.passes = isPresent;
    if (entry.passes == isPresent) entry.differsSince.reset();
    if (entry.passes) passing.push_back(entry.finding);
  }
  std::erase_if(entries_,
                [](const auto& each) { return !each.second.passes && !each.second.differsSince; });
  sortWorstFirst(passing);
  return passing;
}

Alert::Findings AlertFilter::updateInOutage(const Alert::Findings& findings,
                                            Clock::time_point now) {
  Alert::Findings assumed;
  for (const auto& [identity, entry] : entries_)
    if (entry.passes) assumed.push_back(entry.finding);
  if (!findings.empty()) {
    assumed.push_back(findings.front());
    assumed.back().kind = kOutageKind;
  }
  return update(assumed, std::nullopt, now);
}

}  // namespace trainfs::manager
