#include "tfs/move/migration_report.h"

#include <cmath>
#include <nlohmann/json.hpp>

#include "admin/output/counts.h"
#include "admin/output/json_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs {
namespace {

double fractionOf(uint64_t part, uint64_t whole) {
  return part >= whole ? 1 : static_cast<double>(part) / static_cast<double>(whole);
}

}  // namespace

std::string progressBar(const MigrationTotals& totals, uint64_t doneBytes) {
  const double done = totals.plannedBytes != 0
                          ? fractionOf(doneBytes, totals.plannedBytes)
                          : fractionOf(totals.movedFiles + totals.failures, totals.plannedFiles);
  return progressBar(done) + " " + std::to_string(totals.movedFiles) + "/" +
         counted(totals.plannedFiles, "file") + progressRate(done, doneBytes, totals.seconds);
}

std::string summaryText(const MigrationTotals& totals) {
  std::string text = (totals.dryRun ? "would move " : "moved ") +
                     counted(totals.movedFiles, "file") + " (" + formatBytes(totals.copiedBytes) +
                     ")";
  if (totals.skippedFiles != 0)
    text += ", " + std::to_string(totals.skippedFiles) + " already in place";
  if (totals.releasedFiles != 0)
    text += ", " + std::to_string(totals.releasedFiles) + " released and not moved";
  if (totals.failures != 0) text += ", " + std::to_string(totals.failures) + " failed";
  return totals.interrupted ? text + "; interrupted" : text;
}

std::string summaryJson(const MigrationTotals& totals) {
  return jsonLine({{"dry_run", totals.dryRun},
                   {"interrupted", totals.interrupted},
                   {"files_moved", totals.movedFiles},
                   {"files_skipped", totals.skippedFiles},
                   {"files_released", totals.releasedFiles},
                   {"failures", totals.failures},
                   {"bytes_copied", totals.copiedBytes},
                   {"seconds", std::round(totals.seconds * 1000) / 1000}});
}

}  // namespace trainfs::tfs
