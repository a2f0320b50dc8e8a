// Decides how long a request must wait for the limits of `tfs qos`. Each job, user and client that
// has a limit gets a token bucket, whose rate is this mount's share. Thread-safe; it reads no
// clock.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "activity/records.h"
#include "client/activity/caller.h"

namespace trainfs::client {

class Limiter {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds kBurst{100}, kDelayMax{10'000};
  static constexpr size_t kBucketsMax = 4096;  // further subjects are not limited

  // Both run without the lock.
  struct Hooks {
    std::function<void()> needsShare;  // a subject has become active
    std::function<void()> eased;       // delays that were given out are too long now
  };
  Limiter(std::string node, Hooks hooks) : node_(std::move(node)), hooks_(std::move(hooks)) {}

  void setRules(std::vector<activity::LimitRule> rules);
  bool hasRules() const { return hasRules_.load(std::memory_order_relaxed); }

  // Charges the request, and returns its delay.
  Clock::duration charge(Caller& caller, activity::Resource resource, uint64_t amount,
                         Clock::time_point now);

  // Of the subjects that were active since the last call.
  std::vector<activity::Demand> takeDemands(Clock::time_point now);
  void setShares(const std::vector<activity::Demand>& demands,
                 const std::vector<activity::Rates>& shares, Clock::time_point now);

 private:
  void findBuckets(Caller& caller, Clock::time_point now);

  const std::string node_;
  const Hooks hooks_;
  std::atomic<bool> hasRules_ = false;
  std::atomic<uint64_t> rulesVersion_ = 1;
  std::mutex mutex_;
  std::vector<activity::LimitRule> rules_;
  std::map<std::pair<activity::Scope, std::string>, std::shared_ptr<LimitBucket>> buckets_;
};

}  // namespace trainfs::client
