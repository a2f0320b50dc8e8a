#include "process/disk_judge.h"

#include <algorithm>
#include <system_error>

namespace trainfs {

DiskVerdict DiskJudge::step(Duration elapsed, const ProbeSample& read, const ProbeSample& write) {
  // Time in which this process was stopped, or got no CPU, says nothing about the disk.
  elapsed = std::min<Duration>(elapsed, std::chrono::seconds(1));
  const bool readsSaturate = reads_.isSaturated(read), writesSaturate = writes_.isSaturated(write);
  reads_.step(elapsed, read, writesSaturate);
  writes_.step(elapsed, write, readsSaturate);
  DiskVerdict verdict{.readable = !reads_.hasFailed()};
  reads_.addTo(verdict, "reads");
  writes_.addTo(verdict, "writes");
  return verdict;
}

bool DiskJudge::Direction::isSaturated(const ProbeSample& sample) const {
  return age_ > Duration::zero() && sample.progress != last_.progress;
}

void DiskJudge::Direction::step(Duration elapsed, const ProbeSample& sample,
                                bool otherIsSaturated) {
  const bool waits = sample.running && last_.running && sample.finished == last_.finished;
  const bool moves = sample.progress != last_.progress || otherIsSaturated;
  last_ = sample;
  age_ = waits ? age_ + elapsed : Duration::zero();
  stalled_ = waits && !moves ? stalled_ + elapsed : Duration::zero();

  const bool hangs = stalled_ >= timeout_ || age_ >= kBusyTimeoutsMax * timeout_;
  if (hangs || sample.error != 0) {
    if (!failed_) probation_ = std::clamp(2 * probation_, kProbationFirst, kProbationMax);
    failed_ = true;
    error_ = hangs ? 0 : sample.error;
    passing_ = {};
  } else if (!waits) {
    passing_ += elapsed;
    if (passing_ >= probation_) failed_ = false;
    if (passing_ >= kRelapseMemory) probation_ = {};
  }
}

void DiskJudge::Direction::addTo(DiskVerdict& verdict, const char* name) const {
  if (!failed_) return;
  verdict.failsNow |= passing_ == Duration::zero();
  (error_ == 0 ? verdict.hangs : verdict.returnsErrors) = true;
  if (!verdict.fault.empty()) verdict.fault += "; ";
  verdict.fault += name;
  verdict.fault += error_ == 0 ? " hang" : " fail: " + std::generic_category().message(error_);
}

}  // namespace trainfs
