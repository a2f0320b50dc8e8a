// Keeps the ranks of a run in step. Rank 0 announces each step in an extended attribute of its
// file, and each rank reports in one of its own. So the messages need no OST and no space. Belongs
// to the main thread. Methods throw a Failure.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "tfs/bench/results.h"
#include "tfs/bench/run_directory.h"

namespace trainfs::tfs::bench {

struct Announcement {
  Step step = Step::kJoin;
  double seconds = 0;       // for which to measure
  double limitSeconds = 0;  // after which a rank abandons the step
};

class Team {
 public:
  // `runSeconds`: the longest that rank 0 may take.
  Team(RunDirectory& directory, Launch launch, std::string node, double runSeconds);

  // Creates or enters the run.
  void assemble(double timeoutSeconds);
  // Throws if the run should stop. Cheap, so call it often.
  void watch();

  // For rank 0. gather() waits for the reports of the other ranks, and leaves element 0 null.
  std::vector<nlohmann::json> gather(Step step, Instant deadline);
  std::vector<std::string> nodes() const { return nodes_; }
  void assign(const std::vector<Tasks>& tasks, const Allowance& allowance);
  // Returns when all ranks start.
  void announce(const Announcement& announcement);

  // For the other ranks. awaitStep() returns when all ranks start. It throws if the run has failed.
  Announcement awaitStep(Step previous);
  Tasks ownTasks(Allowance& allowance) const;
  void report(Step step, const nlohmann::json& body = nullptr);

  // Tells the others how this rank has ended. It does not throw.
  void leave(const Failure& outcome);
  // For the other ranks, because a launcher may kill rank 0 when one of them exits.
  void awaitCleanUp();
  // True: rank 0 has printed why the run has failed.
  bool isFailureKnown() const { return isFailureKnown_; }

 private:
  std::string describe(uint32_t rank) const;
  void pause() const;
  bool isCheckDue();
  // Throws if the run has failed.
  nlohmann::json readAnnouncement();
  void joinLeader(Instant deadline, double timeoutSeconds);
  // False: the rank has not reported that step yet.
  bool take(uint32_t rank, Step step, const nlohmann::json& message);

  RunDirectory& directory_;
  const Launch launch_;
  const double runSeconds_, pollSeconds_;
  std::vector<std::string> nodes_;  // by rank, as far as they are known
  Instant checkedAt_ = Clock::now();
  bool isFailureKnown_ = false;
};

}  // namespace trainfs::tfs::bench
