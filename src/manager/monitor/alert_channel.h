// Delivers alerts to one webhook or command, on a thread of its own, so that a destination that
// hangs delays no other. Thread-safe.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>

#include "manager/monitor/alert_policy.h"

namespace trainfs::manager {

// For options: what is wrong with the URL, or an empty string.
std::string checkWebhook(const std::string& url);

// The JSON object that a destination gets. Pure.
std::string alertJson(const std::string& fsname, const std::string& manager, const Alert& alert,
                      std::chrono::system_clock::time_point now);

class AlertChannel {
 public:
  static constexpr std::chrono::seconds kTimeout{30};

  enum class Kind : uint8_t { kWebhook, kCommand };
  struct Options {
    Kind kind = Kind::kWebhook;
    std::string destination;  // a URL, or a line for sh(1); either may be secret
    std::string label;        // for logs and metrics
    std::string fsname, manager;
    std::chrono::seconds interval{60};
  };

  // Throws std::runtime_error if curl is needed and missing.
  explicit AlertChannel(Options options);
  ~AlertChannel();
  AlertChannel(const AlertChannel&) = delete;
  AlertChannel& operator=(const AlertChannel&) = delete;

  void observe(const Alert::Findings& findings, bool isStandby);

  const std::string& label() const { return options_.label; }
  uint64_t sent() const { return sent_; }
  uint64_t failures() const { return failures_; }

 private:
  void run();
  std::string deliver(const Alert& alert);  // returns why it has failed

  const Options options_;
  const std::string program_;
  std::atomic<uint64_t> sent_ = 0, failures_ = 0;
  std::atomic<bool> isStopping_ = false;
  std::mutex mutex_;
  std::condition_variable changed_;
  AlertPolicy policy_;
  std::thread thread_;
};

}  // namespace trainfs::manager
