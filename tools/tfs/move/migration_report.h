// The progress bar and the summary of a migration. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs::tfs {

struct MigrationTotals {
  uint64_t plannedFiles = 0, plannedBytes = 0;
  uint64_t movedFiles = 0, skippedFiles = 0, failures = 0;
  uint64_t copiedBytes = 0;  // in a dry run, an estimate
  double seconds = 0;
  bool dryRun = false, interrupted = false;
  uint64_t releasedFiles = 0;  // in trees; they are passed over
  bool encodes = false;        // the command line names a code
  uint64_t encodedFiles = 0;   // of movedFiles
  uint64_t smallFiles = 0;     // too small to be encoded
  int64_t savedBytes = 0;      // an estimate, for the files that had copies
};

// `doneBytes` is the part of plannedBytes that has been dealt with.
std::string progressBar(const MigrationTotals& totals, uint64_t doneBytes);
std::string summaryText(const MigrationTotals& totals);
std::string summaryJson(const MigrationTotals& totals);

}  // namespace trainfs::tfs
