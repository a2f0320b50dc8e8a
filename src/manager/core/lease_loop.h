// Asks MDT0 for the manager's lease again and again, and runs the policies while it has the lease.
// Belongs to one thread, which must have no other event loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "manager/core/active_term.h"

namespace trainfs::manager {

class LeaseLoop {
 public:
  struct Options {
    std::string name;
    std::optional<uint32_t> movers;  // see Movers::Options
    std::function<std::vector<std::unique_ptr<Policy>>()> makePolicies;
    std::function<void(const std::string&)> onRole;  // gets a line for the service manager
  };

  LeaseLoop(Options options, ServerDirectory& directory, Counters& counters,
            const StopSignal& stop);

  // Returns when the stop signal has been raised and all moves have ended.
  void run();

 private:
  void renew();
  void activate();
  void deactivate();
  void announce(const std::string& role);

  const Options options_;
  ServerDirectory& directory_;
  Counters& counters_;
  const StopSignal& stop_;
  const uint64_t id_;
  Cluster cluster_;
  std::unique_ptr<ActiveTerm> term_;
  Clock::time_point leaseUntil_;
  uint64_t configVersion_ = 0;
  std::string role_;
};

}  // namespace trainfs::manager
