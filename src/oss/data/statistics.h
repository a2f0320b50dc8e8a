// What a data worker counts. Written by that worker's thread, read by any.
#pragma once

#include <array>
#include <vector>

#include "trainfs/base/counters.h"
#include "trainfs/base/timer.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

struct WorkerStatistics {
  struct Operation {
    Timer timer;      // from the request's last byte to its reply, sending not included
    Counter refused;  // answered with no errno: come again, stale session or chain, bad sum
  };
  using Operations = std::array<Operation, kBulkOpsEnd>;  // by BulkOp

  explicit WorkerStatistics(size_t osts) : osts(osts) {}

  std::chrono::system_clock::time_point since = std::chrono::system_clock::now();
  std::vector<Operations> osts;  // of the requests that this worker has received
  Counter forwarded;             // those of them that another worker executes

  // Once a second.
  Gauge connections, executing, dirtyObjects, openDescriptors;

  // Keys.
  struct {
    Gauge pending, authenticated, refused, dropped;  // auth::Gate::Counts, once a second
  } handshakes;
  Counter denied;  // hellos and requests

  // Connections.
  Gauge connectionsMax;
  Counter refused, closedIdle;
  Gauge refusedAt;  // the last one, by secondsNow()
  void noteRefusal() {
    refusedAt.set(secondsNow());
    refused.add();
  }
  static uint64_t secondsNow() {
    return std::chrono::steady_clock::now().time_since_epoch() / std::chrono::seconds(1);
  }
};

}  // namespace trainfs::oss
