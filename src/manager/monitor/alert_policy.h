// Decides when a change of health becomes an alert, for one receiver. Changes that come faster than
// the receiver may or can take them are combined, so there is no queue. It reads no clock.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "manager/monitor/alert.h"

namespace trainfs::manager {

// For each incident that a receiver has been told of, a digest of its targets. 0: the alert may or
// may not have arrived.
using AlertRecord = std::map<std::string, uint64_t>;

class AlertPolicy {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr int kBurst = 4;
  static constexpr std::chrono::seconds kRetryFirst{1}, kRetryMax{60}, kRetryAfterMax{900};
  // For a receiver with `resendEvery`.
  static constexpr std::chrono::minutes kResendEndedFor{5}, kResendAfterRefusal{10};
  static constexpr size_t kEndedMax = 4096;

  struct Options {
    Clock::duration interval{};     // after kBurst alerts, one may go out for each
    Clock::duration resendEvery{};  // not 0: the receiver forgets an alert that is not repeated
    bool keepsIncidents = false;    // the receiver keeps each one open until it is resolved
    bool recordsNotices = true;     // otherwise a start with only notices is no alert
    uint64_t digestSeed = 0;        // differs between receivers
  };
  explicit AlertPolicy(Options options) : options_(options) {}

  // `isStandby`: another manager is active or about to be, and so sends the alerts. `record` is
  // what MDT0000 has stored, if it is reachable.
  void observe(Alert::Findings findings, bool isStandby, const std::optional<AlertRecord>& record,
               Clock::time_point now);
  bool isSilent() const { return isSilent_; }
  // What MDT0000 must have stored before the next alert goes out.
  AlertRecord record() const;

  // When the next alert may go out. Nothing: there is none.
  std::optional<Clock::time_point> due() const;
  Alert next() const;
  void delivered(const Alert& alert, Clock::time_point now);
  void failed(const Alert& alert, Clock::duration retryAfter, Clock::time_point now);
  // The alert is not retried. The next one also has what this one had.
  void refused(const Alert& alert, Clock::time_point now);

 private:
  uint64_t digestOf(const Alert::Findings& findings) const;
  void recall(const AlertRecord& record);
  void noteEnded(const Alert::Findings& findings, Clock::time_point now);
  void noteUnsure(const Alert& alert);
  bool isBehind() const { return !Alert{current_, told_}.changedIncidents().empty(); }

  const Options options_;
  Alert::Findings current_, told_;
  Incidents unsure_;
  std::map<FindingIdentity, std::pair<tfs::HealthFinding, Clock::time_point>> ended_;
  uint64_t changes_ = 0;
  bool isSilent_ = true;      // at the last check; also before the first
  bool hasAlarm_ = false;     // the receiver may know of an outage from this manager
  bool hasSent_ = false;      // since this manager was last silent
  bool hasRecalled_ = false;  // the record, since another manager could last have changed it
  bool hasSeenRecord_ = false;
  bool endsOutage_ = false;  // this standby is to resolve an outage of its previous process
  Clock::time_point restedAt_, retryAt_, resendAt_;
  Clock::duration retryDelay_ = kRetryFirst;
};

}  // namespace trainfs::manager
