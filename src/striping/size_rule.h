// How the MDS and its clients combine what they know of a file's size: a size counts only together
// with the Attributes::settings under which it was learned. Pure: no clock, no network, no locks.
// See docs/design/file-sizes.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <tuple>

#include "trainfs/protocol/changes.h"
#include "trainfs/types.h"

namespace trainfs::striping {

// Keeps the later of two sizes that the MDS has returned. Under one count a file only grows.
inline void takeLaterSize(Attributes& known, const Attributes& other) {
  if (std::tie(other.settings, other.sizeBytes) <= std::tie(known.settings, known.sizeBytes))
    return;
  known.settings = other.settings;
  known.setAt = other.setAt;
  known.sizeBytes = other.sizeBytes;
}

// True if only the objects show which of the reported writes a truncation has removed. The state
// machine applies this, so its results must not change.
inline bool isStaleReport(const ReportOp& report, uint64_t settings, bool isTruncating) {
  return report.overtaken ||
         (report.sizeBytes != 0 && (report.settings != settings || isTruncating));
}

// Merges the unreported writes of several clients into one report.
class MergedWrites {
 public:
  void add(const ReportOp& writer) {
    merged_.overtaken |= writer.overtaken;
    if (!hasWrites(writer)) return;
    if (hasWrites(merged_) && writer.settings != merged_.settings) merged_.overtaken = true;
    merged_.settings = writer.settings;
    merged_.sizeBytes = std::max(merged_.sizeBytes, writer.sizeBytes);
    merged_.usedBytes = std::max(merged_.usedBytes, writer.usedBytes);
    merged_.mtime = std::max(merged_.mtime, writer.mtime);
  }
  const ReportOp& report() const { return merged_; }

 private:
  static bool hasWrites(const ReportOp& report) {
    return report.sizeBytes != 0 || report.mtime != Time{};
  }

  ReportOp merged_;
};

// One attempt to recover a size from the objects, from before the OSTs are asked until the result
// enters the log. The attempt must not end the recovery if it may have missed a write that only the
// objects show.
class RecoveryAttempt {
 public:
  explicit RecoveryAttempt(uint64_t settings) : settings_(settings) {}

  // A writer's report enters the log.
  void noteReport(const ReportOp& report, bool isTruncating) {
    mayHaveMissed_ |= isStaleReport(report, settings_, isTruncating);
    sawSize_ |= report.sizeBytes != 0;
  }
  void noteLostWriter() { mayHaveMissed_ = true; }

  // A setting that is still in the log can make a report stale. It makes the result stale too,
  // which continues the recovery, unless that size is 0.
  bool isFinal(uint64_t foundBytes) const {
    return !mayHaveMissed_ && (foundBytes != 0 || !sawSize_);
  }
  uint64_t settings() const { return settings_; }

 private:
  uint64_t settings_;
  bool mayHaveMissed_ = false;
  bool sawSize_ = false;
};

}  // namespace trainfs::striping
