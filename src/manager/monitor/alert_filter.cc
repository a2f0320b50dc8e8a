#include "manager/monitor/alert_filter.h"

namespace trainfs::manager {

void AlertFilter::see(const tfs::HealthFinding& finding, bool isRecorded, Clock::time_point now) {
  const auto [position, isNew] = entries_.try_emplace(identityOf(finding));
  Entry& entry = position->second;
  if (isNew) entry.begun = now;
  entry.finding = finding;
  entry.goneSince.reset();
  if (isRecorded || now - entry.begun >= delay_) entry.passes = true;
}

Alert::Findings AlertFilter::passing() const {
  Alert::Findings findings;
  for (const auto& [identity, entry] : entries_)
    if (entry.passes) findings.push_back(entry.finding);
  sortWorstFirst(findings);
  return findings;
}

Alert::Findings AlertFilter::update(const Alert::Findings& findings,
                                    const std::optional<Incidents>& recorded,
                                    Clock::time_point now) {
  for (auto& [identity, entry] : entries_)
    if (!entry.goneSince) entry.goneSince = now;
  for (const auto& finding : findings)
    see(finding, recorded && recorded->contains(incidentOf(finding)), now);
  std::erase_if(entries_, [&](const auto& each) {
    const auto& goneSince = each.second.goneSince;
    return goneSince && (recorded || now - *goneSince >= delay_);
  });
  return passing();
}

Alert::Findings AlertFilter::updateInOutage(const Alert::Findings& findings,
                                            Clock::time_point now) {
  if (!findings.empty()) {
    auto outage = findings.front();
    outage.kind = kOutageKind;
    see(outage, false, now);
  }
  return passing();
}

}  // namespace trainfs::manager
