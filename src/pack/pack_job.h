// Packs a directory, and verifies or unpacks the result. Failures of single shards go to `workers`;
// others are thrown as Failure.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "pack/plan.h"
#include "pack/warnings.h"
#include "pack/workers.h"
#include "tree/failure.h"

namespace trainfs::tfs::pack {

inline constexpr const char* kReportName = "report.txt";
inline constexpr const char* kClassesName = "classes.txt";

struct PackJob {
  std::string source, target;
  std::vector<std::string> selected;  // paths below the source; empty: all of it
  PlanOptions plan;
  SourceOptions options;
  bool failsIfIncomplete = false;
  bool warnsIfIncomplete = true;
  bool isStrict = false;  // a warning is an error
};

struct PackTotals {
  uint64_t files = 0, samples = 0, shards = 0, resumedShards = 0;
  uint64_t incomplete = 0, extras = 0, skipped = 0;
  uint64_t sourceBytes = 0, storedBytes = 0;
  uint64_t classes = 0;
  std::vector<SourceWarning> warnings;
};

// A strict job has found warnings.
struct StrictRefusal : Failure {
  explicit StrictRefusal(std::vector<SourceWarning> found)
      : Failure(EINVAL, "nothing is packed, because --strict makes a warning an error"),
        warnings(std::move(found)) {}

  std::vector<SourceWarning> warnings;
};

struct UnpackJob {
  std::string shards, target;
  bool overwrites = false;
  std::atomic<uint64_t> files{0}, bytes{0}, present{0};  // the result
};

// Sets the source and the selection of a job that has its target. `names` are paths and patterns.
void selectSource(PackJob& job, const std::vector<std::string>& names);
SourceTree listSource(const PackJob& job, Workers& workers);

PackTotals packDataset(const PackJob& job, Workers& workers);
// Without a source, it checks the shards only against their indexes.
PackTotals verifyDataset(const PackJob& job, Workers& workers);
// Compares the indexes with what the job's options make of the source.
void compareWithSource(const PackJob& job, Workers& workers);
void unpackDataset(UnpackJob& job, Workers& workers);

}  // namespace trainfs::tfs::pack
