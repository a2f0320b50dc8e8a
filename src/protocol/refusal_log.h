// Limits how often a refused peer is logged. A refused peer retries for as long as it runs, so each
// is logged once a minute. Used by one thread.
#pragma once

#include <chrono>
#include <map>
#include <string>

namespace trainfs {

class RefusalLog {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::seconds kInterval{60};
  // Thousands of clients can meet the same wrong server. Further peers are not logged.
  static constexpr size_t kPeersMax = 16;

  // True if the caller should log its refusal of `peer` now.
  bool isDue(const std::string& peer, Clock::time_point now = Clock::now()) {
    std::erase_if(loggedAt_, [&](const auto& each) { return now - each.second >= kInterval; });
    return loggedAt_.size() < kPeersMax && loggedAt_.try_emplace(peer, now).second;
  }

 private:
  std::map<std::string, Clock::time_point> loggedAt_;
};

}  // namespace trainfs
