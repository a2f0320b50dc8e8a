// Keeps short problems and short recoveries from the receivers that notify people. It reads no
// clock.
#pragma once

#include <chrono>
#include <map>
#include <optional>

#include "manager/monitor/alert.h"

namespace trainfs::manager {

class AlertFilter {
 public:
  using Clock = std::chrono::steady_clock;

  // A finding passes once it has lasted for `delay`, and until it has been gone for as long.
  explicit AlertFilter(Clock::duration delay) : delay_(delay) {}

  // Returns the findings that pass. `recorded` has the open incidents if another manager has been
  // sending the alerts until now. That manager has already waited for them.
  Alert::Findings update(const Alert::Findings& findings, const std::optional<Incidents>& recorded,
                         Clock::time_point now);
  // The same while MDT0000 is unreachable. A check then sees almost nothing, so nothing ends.
  Alert::Findings updateInOutage(const Alert::Findings& findings, Clock::time_point now);

 private:
  struct Entry {
    tfs::HealthFinding finding;
    bool passes = false;
    std::optional<Clock::time_point> differsSince;  // from `passes`
  };

  const Clock::duration delay_;
  std::map<FindingIdentity, Entry> entries_;
};

}  // namespace trainfs::manager
