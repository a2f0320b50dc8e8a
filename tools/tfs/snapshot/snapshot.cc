// tfs snapshot: read-only copies of a directory.
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "snapshot/private_mount.h"
#include "snapshot/snapshots.h"
#include "snapshot/tree_compare.h"
#include "tfs/access/unmounted.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "tfs/snapshot/schedule.h"
#include "tfs/snapshot/snapshot_commands.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::tfs {
namespace {

struct SnapshotRequest {
  bool perFile = false, removesOthers = false, json = false;
  std::vector<std::string> words;  // after the directory
};

void runSnapshotCreate(const Folder& directory, const SnapshotRequest& request) {
  const std::string& name = request.words[0];
  const auto totals = createSnapshot(directory, name, request.perFile);
  const auto path = joinPath(directory.pathOf(kSnapshotsName), name);
  if (request.json)
    printJson({{"path", path},
               {"files", totals.files},
               {"bytes", totals.bytes},
               {"consistent", totals.isConsistent},
               {"has_released_files", (totals.released & kHasReleasedFiles) != 0},
               {"has_unversioned_files", (totals.released & kHasUnversionedFiles) != 0}});
  else
    std::printf("created %s: %s files, %s%s\n", printable(path).c_str(),
                std::to_string(totals.files).c_str(), formatBytes(totals.bytes).c_str(),
                totals.isConsistent ? "" : "; consistent only per file");
  const auto note = [&](const std::string& line) {
    if (!request.json) std::puts(line.c_str());
  };
  reportReleasedFiles(totals, note, warningsOf(kSnapshot.name));
}

void runSnapshotList(const Folder& directory, const SnapshotRequest& request) {
  const auto byTime = listSnapshots(directory);
  auto all = nlohmann::json::array();
  std::vector<TableRow> rows = {{"NAME", "CREATED (UTC)", "STATE"}};
  for (const auto& [created, snapshot] : byTime) {
    const char* state = snapshot.isComplete ? "complete" : "unfinished";
    const auto mounts = directory.mountsOf(joinPath(kSnapshotsName, snapshot.name));
    all.push_back({{"name", snapshot.name},
                   {"created", jsonTime(created)},
                   {"state", state},
                   {"mounts", mounts.count},
                   {"mounted_at", mounts.clients}});
    rows.push_back({snapshot.name, jsonTime(created).substr(0, 19).replace(10, 1, " "),
                    state + (mounts.count == 0 ? "" : " and " + mounts.describe())});
  }
  if (request.json)
    printJson(all);
  else if (byTime.empty())
    std::puts("There are no snapshots.");
  else
    for (const auto& line : layOutTable(rows, "lll")) std::puts(line.c_str());
}

void runSnapshotDelete(const Folder& directory, const SnapshotRequest& request) {
  deleteSnapshots(directory, request.words);
}

void runSnapshotRestore(const Folder& directory, const SnapshotRequest& request) {
  const uint64_t count =
      restoreSnapshot(directory, request.words[0], {request.words.begin() + 1, request.words.end()},
                      request.removesOthers, warningsOf(kSnapshot.name));
  std::printf("restored %s entries\n", std::to_string(count).c_str());
}

void runSnapshotDiff(const Folder& directory, const SnapshotRequest& request) {
  const Folder before = openSnapshot(directory, request.words[0]);
  const Folder after =
      request.words.size() > 1 ? openSnapshot(directory, request.words[1]) : directory.open(".");
  compareTrees(before, after, [&](Difference kind, const std::string& path) {
    const char* word = kind == Difference::kAdded     ? "added"
                       : kind == Difference::kRemoved ? "removed"
                                                      : "modified";
    if (request.json)
      printJsonLine({{"change", word}, {"path", path}});
    else
      std::printf("%c %s\n", static_cast<char>(kind), listedName(path).c_str());
  });
}

struct SnapshotVerb {
  void (*run)(const Folder& directory, const SnapshotRequest& request);
  size_t wordsLeast, wordsMost;
  const char* arguments;
};
const std::map<std::string, SnapshotVerb> kSnapshotVerbs = {
    {"create", {runSnapshotCreate, 1, 1, "DIR NAME"}},
    {"list", {runSnapshotList, 0, 0, "DIR"}},
    {"delete", {runSnapshotDelete, 1, SIZE_MAX, "DIR NAME..."}},
    {"restore", {runSnapshotRestore, 1, SIZE_MAX, "DIR NAME [PATH...]"}},
    {"diff", {runSnapshotDiff, 1, 2, "DIR NAME [NAME]"}}};

const std::map<std::string, int (*)(const ScheduleRequest&)> kScheduleVerbs = {
    {"schedule", setSnapshotSchedule},
    {"schedules", listSnapshotSchedules},
    {"unschedule", removeSnapshotSchedule},
    {"run", runSnapshotSchedule}};

// The verbs that take each option.
const std::map<std::string, std::string> kSnapshotOptionVerbs = {
    {"per-file", "create"}, {"delete", "restore"}, {"json", "create, list, diff and schedules"},
    {"every", "schedule"},  {"keep", "schedule"},  {"fid", "unschedule and run"},
    {"due", "run"}};

// What is wrong, or an empty string.
std::string checkSnapshotOptions(const ParsedOptions& parsed, const std::string& verb) {
  for (const auto& [option, verbs] : kSnapshotOptionVerbs)
    if (parsed.has(option.c_str()) && !hasWord(verbs, verb) && !hasWord(verbs, verb + ","))
      return std::string("--").append(option).append(" is only for ").append(verbs);
  return "";
}

Folder openSnapshotSubject(const std::string& word) {
  if (!namesUnmountedFile(word)) {
    Folder directory(word);
    requireTrainfs(directory);
    return directory;
  }
  // The session ends before the mount is made.
  const auto [fileSystem, file] = [&] {
    UnmountedFiles files;
    const auto found = files.open(word);
    return std::pair(found.fileSystem, found.file);
  }();
  if (!S_ISDIR(file.mode)) failAt("open", word, ENOTDIR);
  return openByInode(mountPrivately(fileSystem), file.inode, word);
}

int runSnapshot(int argc, char** argv) {
  SnapshotRequest request;
  ScheduleRequest schedule;
  OptionTable table = schedule.options();
  table.insert(table.end(), {{"per-file", 0, request.perFile},
                             {"delete", 0, request.removesOthers},
                             {"json", 0, request.json}});
  ParsedOptions parsed;
  auto words = parsed.parse(argc, argv, table);
  if (const auto exitStatus = parsed.report(kSnapshot)) return *exitStatus;
  std::string name = words.empty() ? "" : words[0];
  if (name == "ls") name = "list";
  if (name == "rm" || name == "remove") name = "delete";
  if (!kSnapshotVerbs.contains(name) && !kScheduleVerbs.contains(name))
    return usageError(
        kSnapshot.name,
        "expected create, list, delete, restore, diff, schedule, schedules, unschedule or run");
  if (const auto wrong = checkSnapshotOptions(parsed, name); !wrong.empty())
    return usageError(kSnapshot.name, wrong);
  if (kScheduleVerbs.contains(name)) {
    schedule.json = request.json;
    schedule.words.assign(words.begin() + 1, words.end());
    return kScheduleVerbs.at(name)(schedule);
  }
  if (name == "list" && words.size() == 1) words.emplace_back(".");
  const SnapshotVerb& verb = kSnapshotVerbs.at(name);
  if (words.size() < 2 + verb.wordsLeast || words.size() - 2 > verb.wordsMost)
    return usageError(kSnapshot.name, name + " takes " + verb.arguments);
  request.words.assign(words.begin() + 2, words.end());
  if (name != "create")  // a shell completes the name of a snapshot with a slash
    for (auto& word : request.words)
      if (word.size() > 1 && word.ends_with('/')) word.pop_back();
  return reportingFailures(kSnapshot.name,
                           [&] { return verb.run(openSnapshotSubject(words[1]), request), 0; });
}

constexpr const char* kSnapshotHelp = R"(Usage: tfs snapshot create [--per-file] [--json] DIR NAME
       tfs snapshot list [--json] [DIR]
       tfs snapshot diff [--json] DIR NAME [NAME]
       tfs snapshot restore [--delete] DIR NAME [PATH...]
       tfs snapshot delete DIR NAME...
       tfs snapshot schedule DIR --every TIME --keep N
       tfs snapshot schedules [--json] [PATH|SOURCE]
       tfs snapshot unschedule DIR | --fid FID [PATH|SOURCE]
       tfs snapshot run [--due] DIR | --fid FID [PATH|SOURCE]
A snapshot is a read-only copy of a directory at one instant, and shares its data. Any program can
read it at DIR/.snapshots/NAME, which listings do not show. Root and the owner of DIR can make one.

  diff        lists what has been added (+), removed (-) or modified (M) since the first snapshot
  restore     puts back what was removed or modified, in all of DIR or in the PATHs, which are
              relative to it
  schedule    lets trainfs-manager make snapshots of DIR when it has changed; for administrators
  schedules   lists the schedules of a file system, and how their last runs went
  unschedule  removes a schedule; its snapshots stay
  run         runs a schedule now

On a node without a mount, give DIR as HOST[,HOST...]:/FSNAME/PATH. Except for `schedule` and
`unschedule`, the command then makes a private mount, which needs root and /dev/fuse.

  --per-file    create succeeds even if the tree keeps changing; each file is still consistent
  --delete      restore also removes what was added
  --every TIME  the interval, from 1s to 365d
  --keep N      how many scheduled snapshots stay, from 1 to 1000
  --fid FID     the directory as `schedules` shows it, also if it has been removed
  --due         run only if the interval has passed
  --json        print the result as JSON

Examples:
  tfs snapshot create /mnt/trainfs/datasets/laion v3
  tfs snapshot restore /mnt/trainfs/datasets/laion v3 shards/00042.tar
  tfs snapshot schedule /mnt/trainfs/home --every 1h --keep 24
)";

}  // namespace

const Command kSnapshot = {"snapshot", "create, compare and restore snapshots of a directory",
                           kSnapshotHelp, runSnapshot};

}  // namespace trainfs::tfs
