// tfs backup: plans, makes, lists, verifies and restores the backups of a policy.
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "snapshot/entries.h"
#include "tfs/backup/backup_commands.h"
#include "tfs/backup/backup_options.h"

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
  return 0;
}

// A destination that fails does not keep the others from being used.
int forEachRepository(const backup::Policy& policy, const BackupRequest& request,
                      const std::function<void(const Repository&)>& use) {
  int code = 0;
  for (const auto& destination : policy.destinations) {
    if (!isChosen(request.destinations, destination.name)) continue;
    try {
      use(Repository(destination, false));
    } catch (const Failure& error) {
      failure(kBackup.name, destination.name + ": " + error.what(), error.code);
      if (code == 0) code = error.code;
    }
  }
  return code;
}

int runBackupList(const backup::Policy& policy, const BackupRequest& request) {
  auto all = nlohmann::json::array();
  std::vector<TableRow> rows = {{"DESTINATION", "CLASS", "TIME", "FILES", "SIZE", "ADDED", "ID"}};
  const int code = forEachRepository(policy, request, [&](const Repository& repository) {
    for (const auto& each : repository.backups()) {
      if (each.className.empty() || !isChosen(request.classes, each.className)) continue;
      all.push_back({{"destination", repository.name()},
                     {"class", each.className},
                     {"time", jsonTime({each.seconds, 0})},
                     {"files", each.files},
                     {"bytes", each.bytes},
                     {"added_bytes", each.addedBytes},
                     {"id", each.id}});
      rows.push_back({repository.name(), each.className, formatMoment(each.seconds),
                      std::to_string(each.files), formatBytes(each.bytes),
                      formatBytes(each.addedBytes), each.id.substr(0, 8)});
    }
  });
  printBackupResult(request, all, rows, "lllrrrl");
  return code;
}

int runBackupVerify(const backup::Policy& policy, const BackupRequest& request) {
  return forEachRepository(policy, request, [&](const Repository& repository) {
    repository.verify(!request.quick);
    std::printf("%s: no errors%s\n", repository.name().c_str(),
                request.quick ? " in the structure" : "");
  });
}

int runBackupRun(const backup::Policy& policy, const BackupRequest& request) {
  auto all = nlohmann::json::array();
  const auto stored = [&](const backup::JobStatus& job, const StoredBackup& made) {
    all.push_back({{"class", job.className},
                   {"destination", job.destination},
                   {"id", made.id},
                   {"files", made.files},
                   {"bytes", made.bytes},
                   {"added_bytes", made.addedBytes},
                   {"error", nullptr}});
    if (!request.json)
      std::printf("%s to %s: %s files, %s; %s added\n", job.className.c_str(),
                  job.destination.c_str(), std::to_string(made.files).c_str(),
                  formatBytes(made.bytes).c_str(), formatBytes(made.addedBytes).c_str());
  };
  const auto failed = [&](const backup::JobStatus& job, const Failure& error) {
    all.push_back(
        {{"class", job.className}, {"destination", job.destination}, {"error", error.what()}});
    warning(kBackup.name, job.className + " to " + job.destination + ": " + error.what());
  };
  const int code = runBackups(policy, request, {warningsOf(kBackup.name), stored, failed});
  if (request.json) printJson(all);
  return code;
}

int runBackupRestore(const backup::Policy& policy, const BackupRequest& request) {
  const auto done = [](const RestoreTotals& totals) {
    for (const auto& used : totals.backups)
      std::printf("used the backup of %s from %s\n", used.className.c_str(),
                  formatMoment(used.seconds).c_str());
    std::printf("restored %s files, %s\n", std::to_string(totals.files).c_str(),
                formatBytes(totals.bytes).c_str());
    if (totals.withoutLayout != 0)
      warning(kBackup.name,
              std::to_string(totals.withoutLayout) +
                  " entries did not get their layouts; create the pools and nodes that they "
                  "need, and use `tfs migrate`");
  };
  restoreBackup(policy, request, request.words, request.target, warningsOf(kBackup.name), done);
  return 0;
}

struct BackupVerb {
  int (*run)(const backup::Policy& policy, const BackupRequest& request);
  std::vector<std::string> options;
};
const std::map<std::string, BackupVerb> kBackupVerbs = {
    {"plan", {runBackupPlan, {"policy", "json"}}},
    {"run", {runBackupRun, {"policy", "class", "destination", "due", "json"}}},
    {"list", {runBackupList, {"policy", "class", "destination", "json"}}},
    {"verify", {runBackupVerify, {"policy", "destination", "quick"}}},
    {"restore", {runBackupRestore, {"policy", "class", "destination", "time", "to"}}}};

int runBackup(int argc, char** argv) {
  BackupRequest request;
  if (const auto status = parseBackupRequest(kBackup, argc, argv, request)) return *status;
  if (!kBackupVerbs.contains(request.verb))
    return usageError(kBackup.name, "expected plan, run, list, verify or restore");
  const BackupVerb& verb = kBackupVerbs.at(request.verb);
  if (const auto wrong = checkOptions(request, verb.options); !wrong.empty())
    return usageError(kBackup.name, wrong);
  if (request.verb != "restore" && !request.words.empty())
    return usageError(kBackup.name, request.verb + " takes no path; the policy names the source");
  if (request.verb == "restore" && request.target.empty())
    return usageError(kBackup.name, "restore needs --to DIR, a new or empty directory");
  return reportingFailures(kBackup.name, [&] { return verb.run(loadPolicy(request), request); });
}

constexpr const char* kBackupHelp = R"(Usage: tfs backup plan [--json]
       tfs backup run [--due] [--class NAME]... [--destination NAME]... [--json]
       tfs backup list [--class NAME]... [--destination NAME]... [--json]
       tfs backup verify [--quick] [--destination NAME]...
       tfs backup restore --to DIR [--from NAME] [--time TIME] [--class NAME]... [PATH...]
Backs up a file system by a policy, from snapshots, into restic repositories.

  plan      show how many files each class has, and how it is backed up
  run       back up now
  list      show the stored backups
  verify    read all stored data and check it
  restore   restore everything, or the PATHs, into a new or empty directory

  -p, --policy FILE        default: /etc/trainfs/backup.toml; see trainfs-backup(5)
  -c, --class NAME         only this class; `metadata` is the recovery checkpoint
  -d, --destination, --from NAME
                           only this destination; restore uses the first by default
  -t, --time TIME          the last backups until then: '2026-03-01 14:00', or 3d for so long ago
      --to DIR             where to restore
      --due                run only what the schedule asks for
      --quick              verify only the structure
      --json               print the result of plan, run or list as JSON

Example:
  tfs backup restore --time 2d --to /mnt/trainfs/restored runs/7/checkpoints/step-900.pt
)";

}  // namespace

const Command kBackup = {"backup", "back up files by a policy, and restore them", kBackupHelp,
                         runBackup};

}  // namespace trainfs::tfs
