// Takes the steps of one rank, each within its time limit. A step that fails or hangs becomes a
// problem in the result, and the run goes on. Belongs to the main thread.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tfs/bench/mount_probes.h"
#include "tfs/bench/team.h"

namespace trainfs::tfs::bench {

class RankWork {
 public:
  RankWork(Team& team, MountProbe probe, Tasks tasks, std::string fsname, std::string node);

  // Throws a Failure only if the run must stop.
  void take(const Announcement& step);
  const RankResult& result() const { return result_; }

 private:
  using Files = std::shared_ptr<std::vector<ScratchFile>>;

  // Returns nothing, and notes a problem of `subject`, if the work fails or hangs.
  template <typename Value>
  std::optional<Value> attempt(const std::string& subject, Instant deadline,
                               std::function<Value(const Cancellation&)> work);
  void note(const std::string& subject, const Failure& failure);
  std::string nameOf(uint32_t ost) const;
  // The limit for one of the probes that share a step.
  Instant deadlineFor(double seconds) const;
  // False if no time is left for another of them.
  bool hasTimeFor(double seconds) const;

  void probeDisks();
  void probeLinks();
  void prepareNetwork();
  void probeNetwork();
  void probeWrite();
  void probeRead();
  void probeSmallFiles(Step step);

  Team& team_;
  MountProbe probe_;
  const Tasks tasks_;
  const std::string fsname_;
  RankResult result_;

  Instant deadline_;  // of the present step
  double graceSeconds_ = 0;
  std::set<uint32_t> failedOsts_;
  Files networkFiles_, streamFiles_;
  std::string whyWarm_;
  bool hasWriteHung_ = false, areSmallFilesCold_ = false;
};

}  // namespace trainfs::tfs::bench
