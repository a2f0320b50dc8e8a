// Packs a directory, or verifies the result. Failures of single shards go to `workers`; others are
// thrown as Failure.
#pragma once

#include <string>

#include "tfs/pack/plan.h"
#include "tfs/pack/workers.h"

namespace trainfs::tfs::pack {

inline constexpr const char* kReportName = "report.txt";

struct PackJob {
  std::string source, target;
  PlanOptions plan;
  bool failsIfIncomplete = false;
};

struct PackTotals {
  uint64_t files = 0, samples = 0, shards = 0, resumedShards = 0;
  uint64_t incomplete = 0, extras = 0, skipped = 0;
  uint64_t sourceBytes = 0, storedBytes = 0;
};

PackTotals packDataset(const PackJob& job, Workers& workers);
// Without a source, it checks the shards only against their indexes.
PackTotals verifyDataset(const PackJob& job, Workers& workers);

}  // namespace trainfs::tfs::pack
