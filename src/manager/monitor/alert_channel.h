// Delivers alerts to one receiver, on a thread of its own, so that a receiver that hangs delays no
// other. Thread-safe.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <optional>
#include <string>
#include <thread>

#include "manager/monitor/alert_delivery.h"
#include "manager/monitor/alert_policy.h"
#include "trainfs/base/mutex.h"

namespace trainfs::manager {

class AlertChannel {
 public:
  // Throws std::runtime_error if curl is needed and missing.
  AlertChannel(AlertReceiver receiver, AlertOrigin origin, std::chrono::seconds interval);
  ~AlertChannel() { stop(); }
  AlertChannel(const AlertChannel&) = delete;
  AlertChannel& operator=(const AlertChannel&) = delete;

  // See AlertPolicy. It returns what is to be recorded. No alert starts until release().
  AlertRecord observe(const Alert::Findings& findings, bool isStandby,
                      const std::optional<AlertRecord>& record);
  void release();
  AlertRecord record() const;
  // Ends a delivery in flight. Only the owner's thread may call it.
  void stop();

  struct Status {
    uint64_t sent = 0, failures = 0;
    std::string failure;  // of the last attempt
  };
  Status status() const;
  const AlertReceiver& receiver() const { return receiver_; }

 private:
  void run();
  void note(const Alert& alert, const Delivery& delivery) REQUIRES(mutex_);

  const AlertReceiver receiver_;
  const AlertOrigin origin_;
  std::atomic<bool> isStopping_ = false;
  mutable Mutex mutex_;
  std::condition_variable changed_;
  AlertPolicy policy_ GUARDED_BY(mutex_);
  Status status_ GUARDED_BY(mutex_);
  bool isHeld_ GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace trainfs::manager
