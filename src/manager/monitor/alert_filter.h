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

  // A finding ends once it has been gone for `delay`, so a server that keeps crashing has one
  // finding. It passes from when it is seen `delay` or more after its beginning, until it ends.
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
    Clock::time_point begun;
    std::optional<Clock::time_point> goneSince;
  };

  void see(const tfs::HealthFinding& finding, bool isRecorded, Clock::time_point now);
  Alert::Findings passing() const;

  const Clock::duration delay_;
  std::map<FindingIdentity, Entry> entries_;
};

}  // namespace trainfs::manager
