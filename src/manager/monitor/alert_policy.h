// Decides when a change of health becomes an alert, for one destination. Changes that come faster
// than the destination may or can take them are combined, so there is no queue. It reads no clock.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "admin/health/diagnosis.h"

namespace trainfs::manager {

struct Alert {
  using Findings = std::vector<tfs::HealthFinding>;  // the worst first
  Findings findings, previous;
  uint64_t changes = 0;  // since the previous alert

  Findings added() const;
  Findings resolved() const;
};

class AlertPolicy {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr int kBurst = 4;
  static constexpr std::chrono::seconds kRetryFirst{1}, kRetryMax{60};

  // After kBurst alerts, it allows one for each `interval`.
  explicit AlertPolicy(Clock::duration interval) : interval_(interval) {}

  // `isStandby`: another manager is active or about to be, and so sends the alerts.
  void observe(Alert::Findings findings, bool isStandby);

  // When the next alert may go out. Nothing: there is none.
  std::optional<Clock::time_point> due() const;
  Alert next() const { return {current_, told_, changes_}; }
  void delivered(const Alert& alert, Clock::time_point now);
  void failed(Clock::time_point now);

 private:
  const Clock::duration interval_;
  Alert::Findings current_, told_;
  uint64_t changes_ = 0;
  bool isSilent_ = true;   // at the last check; also before the first
  bool hasAlarm_ = false;  // the last alert from here reported a problem
  Clock::time_point restedAt_, retryAt_;
  Clock::duration retryDelay_ = kRetryFirst;
};

}  // namespace trainfs::manager
