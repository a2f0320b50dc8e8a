#include "tfs/backup/restore_verbs.h"

#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "backup/restore/backup_proof.h"
#include "backup/restore/backup_restore.h"
#include "tfs/access/unmounted.h"
#include "tfs/backup/backup_commands.h"
#include "tfs/backup/backup_mounts.h"
#include "tfs/backup/bucket_notes.h"

namespace trainfs::tfs {

int runBackupRestore(const backup::Policy& policy, const BackupRequest& request) {
  const auto done = [](const RestoreTotals& totals) {
    for (const auto& used : totals.backups)
      std::printf("used the backup of %s from %s\n", used.className.c_str(),
                  formatMoment(used.seconds).c_str());
    for (const auto& path : totals.missing)
      std::printf("missing: %s\n", path.empty() ? "." : printable(path).c_str());
    std::printf("restored %s files, %s\n", std::to_string(totals.files).c_str(),
                formatBytes(totals.bytes).c_str());
    reportBucketUses(totals);
    if (totals.withoutLayout != 0)
      warning(kBackup.name,
              std::to_string(totals.withoutLayout) +
                  " entries did not get their layouts; create the pools and nodes that they "
                  "need, and use `tfs migrate`");
  };
  const bool isUnmounted = namesUnmountedFile(request.target);
  const RestoreOptions options{
      .paths = request.words,
      .into = isUnmounted ? mountRestoreTarget(request.target) : request.target,
      .allowsPartial = request.partial,
      .withSettings = request.settings,
      .connect = connectToBuckets};
  const auto asNamed = [&](std::string message) {
    const size_t at = isUnmounted ? message.find(options.into) : std::string::npos;
    if (at != std::string::npos) message.erase(at, 1);
    return message;
  };
  const auto warn = [&](const std::string& message) { warning(kBackup.name, asNamed(message)); };
  try {
    restoreBackup(policy, request, options, warn, done);
  } catch (const Failure& error) {
    throw Failure(error.code, asNamed(error.message));
  }
  return 0;
}

int runBackupProve(const backup::Policy& policy, const BackupRequest& request) {
  auto all = nlohmann::json::array();
  const auto proved = [&](const backup::JobStatus& job, const ProofTotals& totals) {
    all.push_back({{"class", job.className},
                   {"destination", job.destination},
                   {"id", totals.id},
                   {"files", totals.files},
                   {"bytes", totals.bytes},
                   {"compared", totals.compared},
                   {"buckets", bucketUsesJson(totals.buckets)},
                   {"error", nullptr}});
    if (!request.json)
      std::printf("%s at %s: restored %s files, %s; %s compared with the live files\n",
                  job.className.c_str(), job.destination.c_str(),
                  std::to_string(totals.files).c_str(), formatBytes(totals.bytes).c_str(),
                  std::to_string(totals.compared).c_str());
  };
  const auto failed = [&](const backup::JobStatus& job, const Failure& error) {
    all.push_back(
        {{"class", job.className}, {"destination", job.destination}, {"error", error.what()}});
    warning(kBackup.name, job.className + " at " + job.destination + ": " + error.what());
  };
  const int code = proveBackups(policy, request, {warningsOf(kBackup.name), proved, failed});
  if (request.json) printJson(all);
  return code;
}

}  // namespace trainfs::tfs
