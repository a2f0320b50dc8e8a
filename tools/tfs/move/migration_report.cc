#include "tfs/move/migration_report.h"

#include <cmath>
#include <cstdlib>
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
  const char* done = totals.encodes ? "encoded " : "moved ";
  const char* planned = totals.encodes ? "would encode " : "would move ";
  std::string text = (totals.dryRun ? planned : done) + counted(totals.movedFiles, "file") + " (" +
                     formatBytes(totals.copiedBytes) + ")";
  if (totals.savedBytes != 0)
    text += (totals.savedBytes > 0 ? ", saving " : ", at a cost of ") +
            formatBytes(static_cast<uint64_t>(std::abs(totals.savedBytes)));
  if (totals.skippedFiles != 0)
    text += ", " + std::to_string(totals.skippedFiles) +
            (totals.encodes ? " already encoded" : " already in place");
  if (totals.smallFiles != 0)
    text += ", " + std::to_string(totals.smallFiles) + " skipped as smaller than 16 MiB";
  if (totals.releasedFiles != 0)
    text += ", " + std::to_string(totals.releasedFiles) + " released and not moved";
  if (totals.failures != 0) text += ", " + std::to_string(totals.failures) + " failed";
  return totals.interrupted ? text + "; interrupted" : text;
}

std::string summaryJson(const MigrationTotals& totals) {
  nlohmann::json summary = {{"dry_run", totals.dryRun},
                            {"interrupted", totals.interrupted},
                            {"files_moved", totals.movedFiles},
                            {"files_skipped", totals.skippedFiles + totals.smallFiles},
                            {"files_released", totals.releasedFiles},
                            {"failures", totals.failures},
                            {"bytes_copied", totals.copiedBytes},
                            {"seconds", std::round(totals.seconds * 1000) / 1000}};
  if (totals.encodes || totals.encodedFiles != 0) {
    summary["files_encoded"] = totals.encodedFiles;
    summary["files_too_small"] = totals.smallFiles;
    summary["bytes_saved"] = totals.savedBytes;
  }
  return jsonLine(summary);
}

}  // namespace trainfs::tfs
