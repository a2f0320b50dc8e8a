// Counts the connections of an MDT, decides which ones it accepts, and reports refusals. Clients
// can use only a part of the connections. The rest is a reserve, so that replicas, OSSs and tools
// can connect when there are too many clients. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <cstddef>
#include <cstdint>
#include <string>

#include "mds/base/options.h"
#include "mds/base/statistics.h"
#include "trainfs/protocol/connection_stats.h"

namespace trainfs::mds {

// Values for ServerOptions::connectionsMax and connectionsReserved.
struct ConnectionBudget {
  uint32_t max = 0;
  uint32_t reserved = 0;
};

// For each of `mdts` MDTs in a process that may open `descriptors` files. `wanted` is the option
// max-connections, or 0 for as many as fit. The result is below `wanted` if that does not fit.
ConnectionBudget connectionBudget(size_t descriptors, size_t mdts, uint32_t wanted);

class ConnectionLimit {
 public:
  // The place of one connection among those that have a session or an OST lease.
  class Slot {
   public:
    explicit Slot(ConnectionLimit& limit) : limit_(limit) {}
    ~Slot() { limit_.slots_ -= taken_; }
    KJ_DISALLOW_COPY_AND_MOVE(Slot);

    // For a new client. False if the limit is reached.
    bool tryTake();
    // For an OST, or a client that resumes its session. May use the reserve.
    void take();

   private:
    ConnectionLimit& limit_;
    bool taken_ = false;
  };

  ConnectionLimit(const ServerOptions& options, Statistics& statistics, kj::Timer& timer);

  // A part of the reserve is only for privileged peers: replicas, other MDTs and root's tools.
  bool hasRoom(bool privileged) const;
  void opened() { ++open_; }
  void closed() { --open_; }

  // What to tell a peer that is refused because of the limit.
  std::string fullMessage() const;
  // Counts a refusal. The log gets at most one line every few seconds.
  void refused(const std::string& host, const std::string& reason);
  // Logs the refusals that the rate limit has held back. Call it periodically.
  void logRefusals();

  ConnectionStats stats() const;

 private:
  const uint32_t max_, reserved_;
  Statistics& statistics_;
  kj::Timer& timer_;
  uint32_t open_ = 0, slots_ = 0;
  uint64_t unlogged_ = 0;
  std::string lastHost_, lastReason_;
  kj::TimePoint lastRefusal_, nextLog_;
};

}  // namespace trainfs::mds
