// Merges the clients' reports of access times into few commands. In a large job, each of thousands
// of nodes reports a handful of files every few seconds, and a log entry for each report would cost
// kilobytes of writes per file. Runs on the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "mds/replica/log/log.h"

namespace trainfs::mds {

inline constexpr kj::Duration kAccessReportsWindow = 250 * kj::MILLISECONDS;

class AccessReports {
 public:
  AccessReports(Log& log, std::function<Time()> now, kj::Timer& timer)
      : log_(log), now_(std::move(now)), timer_(timer) {}

  // `command` has an AccessedOp. Resolves like Log::append(). A small report that closely follows
  // another one waits for more, at most for the window. It then uses no slot, which is safe because
  // a repeated report changes nothing.
  kj::Promise<Outcome> append(Command command);

 private:
  struct Batch {
    AccessedOp op;
    kj::Own<kj::PromiseFulfiller<void>> full;
  };

  void openBatch();

  Log& log_;
  const std::function<Time()> now_;  // for a command
  kj::Timer& timer_;
  std::optional<kj::TimePoint> windowEnd_;
  std::shared_ptr<Batch> open_;                        // null: no report is waiting
  std::optional<kj::ForkedPromise<Outcome>> outcome_;  // of the latest batch
};

}  // namespace trainfs::mds
