// Reports a client's lost changes to MDT0, for `tfs health`. It repeats the report, because a new
// leader does not have it. Thread-safe. docs/design/activity.md.
#pragma once

#include <chrono>
#include <cstdint>

#include "activity/records.h"
#include "client/base/statistics.h"
#include "client/loss/lost_changes.h"
#include "client/mds/mds_client.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class LossReporter {
 public:
  LossReporter(MdsClient& mds, Statistics& statistics) : mds_(mds), statistics_(statistics) {}

  // Call before the client starts.
  void watch(const LostChanges& changes) { changes_ = &changes; }
  // Every few seconds. It sends nothing while a report is in flight.
  void tick() { report(false); }
  // Before the session or the process ends. It does not wait for the reply.
  void flush() { report(true); }

 private:
  using Clock = std::chrono::steady_clock;

  void report(bool isLast);
  void send(const activity::Loss& loss, Clock::time_point lostAt);

  MdsClient& mds_;
  Statistics& statistics_;
  const LostChanges* changes_ = nullptr;
  Mutex mutex_;
  uint64_t count_ GUARDED_BY(mutex_) = 0;
  uint32_t inFlight_ GUARDED_BY(mutex_) = 0;
  Clock::time_point lostAt_ GUARDED_BY(mutex_), repeatAt_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::client
