// The work of rank 0: it plans the run, announces its steps and collects the results. It alone
// queries the MDS. For the main thread.
#pragma once

#include <string>

#include "tfs/bench/report.h"
#include "tfs/bench/team.h"

namespace trainfs::tfs::bench {

struct RunSettings {
  Mount mount = {};
  std::string directory = {}, node = {};
  Allowance allowance = {};  // as the user wants it
  double durationSeconds = 0, timeoutSeconds = 0;
  Instant start = {};

  double runSeconds() const { return durationSeconds + 2 * timeoutSeconds; }
};

// Call it after Team::assemble(). Throws a Failure if there is nothing to report.
Report leadRun(const RunSettings& settings, RunDirectory& directory, Team& team);

}  // namespace trainfs::tfs::bench
