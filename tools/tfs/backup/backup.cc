// tfs backup: plans, makes, lists, verifies and restores the backups of a policy.
#include <algorithm>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "snapshot/entries.h"
#include "tfs/access/manager_warning.h"
#include "tfs/backup/backup_commands.h"
#include "tfs/backup/backup_mounts.h"
#include "tfs/backup/backup_options.h"
#include "tfs/backup/bucket_notes.h"
#include "tfs/backup/restore_verbs.h"
#include "tfs/backup/stored_backups.h"

namespace trainfs::tfs {
namespace {

struct ClassTotals {
  uint64_t files = 0, bytes = 0;
};
using TotalsByClass = std::map<const backup::BackupClass*, ClassTotals>;

void countClasses(const backup::Policy& policy, const Folder& folder, const std::string& path,
                  TotalsByClass& totals, Progress& progress) {
  for (const auto& name : folder.list()) {
    progress.look();
    const auto* of = policy.classOf(joinPath(path, name));
    const auto status = of == nullptr ? std::nullopt : folder.find(name);
    if (status && !S_ISDIR(status->st_mode)) {
      ++totals[of].files;
      totals[of].bytes += status->st_size;
    } else if (const auto below = status ? folder.tryOpen(name) : std::nullopt) {
      countClasses(policy, *below, joinPath(path, name), totals, progress);
    }
  }
}

void printBackupResult(const BackupRequest& request, const nlohmann::json& all,
                       const std::vector<TableRow>& rows, const std::string& alignment) {
  if (request.json)
    printJson(all);
  else
    for (const auto& line : layOutTable(rows, alignment)) std::puts(line.c_str());
}

void warnOfUnscheduledBackups(const backup::Policy& policy) {
  const auto mounts = trainfsMounts();
  if (const Mount* mount = mountOf(mounts, policy.source))
    warnIfNoManager(kBackup.name, withPresentServers(*mount), "backups are not made on schedule");
}

int runBackupPlan(const backup::Policy& policy, const BackupRequest& request) {
  TotalsByClass totals;
  {
    Progress progress("entries");
    countClasses(policy, Folder(policy.source), "", totals, progress);
  }
  auto all = nlohmann::json::array();
  std::vector<TableRow> rows = {{"CLASS", "FILES", "SIZE", "EVERY", "KEEP", "TO"}};
  const auto add = [&](const backup::BackupClass& of) {
    std::string to;
    for (const auto& name : of.destinations) to += (to.empty() ? "" : ", ") + name;
    const auto [files, bytes] = totals[&of];
    const bool hasFiles = &of != &policy.checkpoint;
    all.push_back({{"class", of.name},
                   {"patterns", of.patterns},
                   {"files", files},
                   {"bytes", bytes},
                   {"every_seconds", of.everySeconds},
                   {"keep_seconds", of.keepSeconds},
                   {"destinations", of.destinations}});
    rows.push_back({of.name, hasFiles ? std::to_string(files) : "-",
                    hasFiles ? formatBytes(bytes) : "-", formatDuration(of.everySeconds),
                    formatDuration(of.keepSeconds), to.empty() ? "nowhere" : to});
  };
  for (const auto& each : policy.classes) add(each);
  add(policy.checkpoint);
  printBackupResult(request, all, rows, "lrrlll");
  checkMountSource(policy);
  warnOfUnscheduledBackups(policy);
  return 0;
}

std::string describePartialBackup(const BackupResult& result) {
  std::string text = "the backup is partial: it lacks files that could not be read";
  if (result.missing.empty()) return text;
  return text + ", such as " + printable(result.missing[0].path + ": " + result.missing[0].reason);
}

nlohmann::json backupResultJson(const backup::JobStatus& job, const BackupResult& result) {
  const auto& made = result.backup;
  auto missing = nlohmann::json::array();
  for (const auto& file : result.missing)
    missing.push_back({{"path", file.path}, {"reason", file.reason}});
  return {{"class", job.className},
          {"destination", job.destination},
          {"id", made.id},
          {"files", made.files},
          {"bytes", made.bytes},
          {"added_bytes", result.isUnchanged ? 0 : made.addedBytes},
          {"file_system", textOrNull(made.fileSystem)},
          {"form", backup::formName(made.form)},
          {"partial", made.isPartial},
          {"unchanged", result.isUnchanged},
          {"missing", missing},
          {"buckets", bucketUsesJson(made.buckets)},
          {"error", textOrNull(made.isPartial ? describePartialBackup(result) : "")}};
}

void warnOfMissingFiles(const std::string& subject, const BackupResult& result) {
  constexpr size_t kMissingShownMax = 20;
  const auto& missing = result.missing;
  warning(kBackup.name, subject + describePartialBackup(result));
  for (size_t i = 1; i < std::min(missing.size(), kMissingShownMax); ++i)
    warning(kBackup.name,
            subject + "also missing: " + printable(missing[i].path + ": " + missing[i].reason));
  if (missing.size() > kMissingShownMax)
    warning(kBackup.name, subject + "at least " +
                              std::to_string(missing.size() - kMissingShownMax) +
                              " more are missing; --json lists them");
}

void printStoredBackup(const std::string& subject, const BackupResult& result) {
  const auto& made = result.backup;
  if (result.isUnchanged)
    std::printf("%sunchanged since %s\n", subject.c_str(), formatMoment(made.seconds).c_str());
  else
    std::printf("%s%s files, %s; %s added\n", subject.c_str(), std::to_string(made.files).c_str(),
                formatBytes(made.bytes).c_str(), formatBytes(made.addedBytes).c_str());
}

int runBackupRun(const backup::Policy& policy, const BackupRequest& request) {
  auto all = nlohmann::json::array();
  const auto stored = [&](const backup::JobStatus& job, const BackupResult& result) {
    const auto& made = result.backup;
    const auto subject = job.className + " to " + job.destination + ": ";
    all.push_back(backupResultJson(job, result));
    if (made.isPartial) warnOfMissingFiles(subject, result);
    if (!request.json) printStoredBackup(subject, result);
    reportBucketUses(subject, made, request.json);
  };
  const auto failed = [&](const backup::JobStatus& job, const Failure& error) {
    all.push_back(
        {{"class", job.className}, {"destination", job.destination}, {"error", error.what()}});
    warning(kBackup.name, job.className + " to " + job.destination + ": " + error.what());
  };
  const int code = runBackups(policy, request, {warningsOf(kBackup.name), stored, failed});
  if (request.json) printJson(all);
  // With --due, the manager or cron is the caller.
  if (code == 0 && !request.onlyDue) warnOfUnscheduledBackups(policy);
  return code;
}

struct BackupVerb {
  int (*run)(const backup::Policy& policy, const BackupRequest& request);
  std::vector<std::string> options;
};
const std::map<std::string, BackupVerb> kBackupVerbs = {
    {"plan", {runBackupPlan, {"policy", "json"}}},
    {"run", {runBackupRun, {"policy", "class", "destination", "due", "json"}}},
    {"adopt", {runBackupAdopt, {"policy", "destination"}}},
    {"release", {runBackupRelease, {"policy", "class", "destination"}}},
    {"list", {runBackupList, {"policy", "class", "destination", "json"}}},
    {"verify", {runBackupVerify, {"policy", "destination", "quick"}}},
    {"prove", {runBackupProve, {"policy", "class", "destination", "due", "json"}}},
    {"restore",
     {runBackupRestore,
      {"policy", "class", "destination", "time", "to", "partial", "settings", "file-system"}}}};

int runBackup(int argc, char** argv) {
  BackupRequest request;
  if (const auto status = parseBackupRequest(kBackup, argc, argv, request)) return *status;
  if (!kBackupVerbs.contains(request.verb))
    return usageError(kBackup.name,
                      "expected plan, run, list, verify, prove, restore, adopt or release");
  const BackupVerb& verb = kBackupVerbs.at(request.verb);
  if (const auto wrong = checkOptions(request, verb.options); !wrong.empty())
    return usageError(kBackup.name, wrong);
  if (request.verb != "restore" && request.verb != "adopt" && !request.words.empty())
    return usageError(kBackup.name, request.verb + " takes no path; the policy names the source");
  if (request.verb == "restore" && request.target.empty())
    return usageError(kBackup.name, "restore needs --to DIR, a new or empty directory");
  return reportingFailures(kBackup.name, [&] {
    auto policy = loadPolicy(request);
    mountBackupSource(policy, request);
    return verb.run(policy, request);
  });
}

constexpr const char* kBackupHelp = R"(Usage: tfs backup plan [--json]
       tfs backup run [--due] [--class NAME]... [--destination NAME]... [--json]
       tfs backup list [--class NAME]... [--destination NAME]... [--json]
       tfs backup adopt [--from NAME]... [UUID]
       tfs backup release [--class NAME]... [--destination NAME]...
       tfs backup verify [--quick] [--destination NAME]...
       tfs backup restore --to DIR [--from NAME] [--time TIME] [--class NAME]...
                          [--partial] [--settings] [--file-system UUID] [PATH...]
       tfs backup prove [--due] [--class NAME]... [--destination NAME]... [--json]
Backs up a file system by a policy, from clones, into restic repositories.

  plan      show how many files each class has, and how it is backed up
  run       back up now
  list      show the stored backups, and the age of the last good one and of the last proof
  adopt     let the backups of another file system expire
  release   let the held backups expire
  verify    read all stored data and check it
  restore   restore everything, or the PATHs, into a new or empty directory
  prove     restore a random sample of files and compare it

  -p, --policy FILE        default: /etc/trainfs/backup.toml; see trainfs-backup(5)
  -c, --class NAME         only this class; `metadata` is the recovery checkpoint
  -d, --destination, --from NAME
                           only this destination; restore uses the first by default
  -t, --time TIME          the last backups until then: '2026-03-01 14:00', or 3d for so long ago
      --to DIR             where to restore; also HOST[,HOST...]:/FSNAME/PATH
      --partial            restore what is intact, list what is missing, and exit with 117
      --settings           also restore projects, chattr flags and quota limits
      --file-system UUID   restore the backups of this file system; a prefix is enough
      --due                run only what the schedule asks for
      --quick              verify only the structure
      --json               print the result of plan, run, list or prove as JSON

On a node without a mount, the policy needs mount-source = "HOST[,HOST...]:/FSNAME[/PATH]". The
command then makes a private mount, which needs root and /dev/fuse. `list`, `verify` and a restore
to another kind of file system also work without those.

Example:
  tfs backup restore --time 2d --to /mnt/trainfs/restored runs/7/checkpoints/step-900.pt
)";

}  // namespace

const Command kBackup = {"backup", "back up files by a policy, and restore them", kBackupHelp,
                         runBackup};

}  // namespace trainfs::tfs
