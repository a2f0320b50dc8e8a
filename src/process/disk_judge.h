// Decides from the results of test reads and writes whether a disk has failed, is only busy, or
// has recovered. Pure: no I/O, no clock, no locks. docs/design/disk-health.md.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

namespace trainfs {

// The state of the test reads, or of the test writes.
struct ProbeSample {
  uint64_t finished = 0;  // tests
  bool running = false;
  int error = 0;          // of the last finished test
  uint64_t progress = 0;  // changes when the disk completes any request of this direction
};

struct DiskVerdict {
  std::string fault;  // such as "writes fail: Read-only file system"; empty: the disk works
  bool readable = true;
  bool hangs = false;
  bool returnsErrors = false;
  bool failsNow = false;  // false while a failed disk passes its tests
};

class DiskJudge {
 public:
  using Duration = std::chrono::milliseconds;

  // A test may take this many timeouts while the disk completes other requests.
  static constexpr int kBusyTimeoutsMax = 12;
  // A failed disk must pass its tests for this long. The time doubles with each relapse.
  static constexpr Duration kProbationFirst{3'000}, kProbationMax{48'000};
  static constexpr Duration kRelapseMemory{600'000};

  explicit DiskJudge(Duration timeout) : reads_(timeout), writes_(timeout) {}

  // Call this more than once a second. `elapsed` is the time since the last call.
  DiskVerdict step(Duration elapsed, const ProbeSample& read, const ProbeSample& write);

 private:
  class Direction {
   public:
    explicit Direction(Duration timeout) : timeout_(timeout) {}
    // Requests of this direction are queueing up and moving, so they may starve the other one.
    bool isSaturated(const ProbeSample& sample) const;
    void step(Duration elapsed, const ProbeSample& sample, bool otherIsSaturated);
    void addTo(DiskVerdict& verdict, const char* name) const;
    bool hasFailed() const { return failed_; }

   private:
    const Duration timeout_;
    ProbeSample last_;
    Duration age_{}, stalled_{};  // of the running test
    Duration passing_{}, probation_{};
    bool failed_ = false;
    int error_ = 0;  // of the failure; 0: it is a hang
  };

  Direction reads_, writes_;
};

}  // namespace trainfs
