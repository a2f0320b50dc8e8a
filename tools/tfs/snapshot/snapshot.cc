// tfs snapshot: read-only copies of a directory.
#include <fcntl.h>

#include <cstdio>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "backup/manifest.h"
#include "tfs/snapshot/snapshot_commands.h"
#include "tfs/snapshot/snapshot_directory.h"
#include "tfs/snapshot/tree_clone.h"
#include "tfs/snapshot/tree_compare.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kName = "snapshot";
constexpr const char* kUnfinishedPrefix = ".unfinished-";
constexpr option kLongOptions[] = {{"per-file", no_argument, nullptr, 'p'},
                                   {"delete", no_argument, nullptr, 'd'},
                                   {"json", no_argument, nullptr, kLongJson},
                                   {"help", no_argument, nullptr, kLongHelp},
                                   {nullptr, 0, nullptr, 0}};

struct Request {
  bool perFile = false, removesOthers = false, json = false;
  std::vector<std::string> words;  // after the directory
};

bool isSnapshotName(const std::string& name) {
  return !name.empty() && name.size() <= kNameBytesMax && name[0] != '.' &&
         name.find('/') == std::string::npos;
}

Folder openSnapshot(const Folder& directory, const std::string& name) {
  const auto snapshots = isSnapshotName(name) ? findSnapshots(directory) : std::nullopt;
  auto snapshot = snapshots ? snapshots->tryOpen(name) : std::nullopt;
  if (!snapshot)
    throw Failure(ENOENT,
                  directory.path() + " has no snapshot '" + name + "'; see `tfs snapshot list`");
  return *std::move(snapshot);
}

CloneTotals fillSnapshot(const Folder& directory, const std::string& name, bool perFile) {
  const Folder snapshots = ensureSnapshots(directory);
  if (snapshots.find(name)) throw Failure(EEXIST, "the snapshot '" + name + "' exists already");
  const Staging staging(snapshots, kUnfinishedPrefix, directory.stat().st_ino);
  const auto totals = cloneTree(directory, staging.folder(), {.seal = true, .perFile = perFile});
  if (renameat2(snapshots.fd(), staging.name().c_str(), snapshots.fd(), name.c_str(),
                RENAME_NOREPLACE) != 0)
    failAt("create", snapshots.pathOf(name));
  staging.folder().mark(".", kSealed);
  return totals;
}

void create(const Folder& directory, const Request& request) {
  const std::string& name = request.words[0];
  if (!isSnapshotName(name))
    throw Failure(EINVAL, "the name of a snapshot has 1 to 255 bytes, no '/', and no '.' in front");
  CloneTotals totals;
  try {
    totals = fillSnapshot(directory, name, request.perFile);
  } catch (const Failure& error) {
    if (error.code != EEXIST) dropSnapshotsIfEmpty(directory);
    throw;
  }
  const auto path = joinPath(directory.pathOf(kSnapshotsName), name);
  if (request.json)
    std::puts(jsonBlock({{"path", path},
                         {"files", totals.files},
                         {"bytes", totals.bytes},
                         {"consistent", totals.isConsistent}})
                  .c_str());
  else
    std::printf("created %s: %s files, %s%s\n", printable(path).c_str(),
                std::to_string(totals.files).c_str(), formatBytes(totals.bytes).c_str(),
                totals.isConsistent ? "" : "; consistent only per file");
}

void list(const Folder& directory, const Request& request) {
  std::multimap<Time, std::pair<std::string, bool>> byTime;
  const auto snapshots = findSnapshots(directory);
  for (const auto& name : snapshots ? snapshots->list() : std::vector<std::string>()) {
    const auto status = snapshots->find(name);
    if (!status || (!isSnapshotName(name) && !name.starts_with(kUnfinishedPrefix))) continue;
    const Descriptor opened(
        openat(snapshots->fd(), name.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    const bool isComplete =
        isSnapshotName(name) && (!opened || snapshots->open(name).isImmutable());
    const Time created{status->st_ctim.tv_sec, static_cast<uint32_t>(status->st_ctim.tv_nsec)};
    byTime.emplace(created, std::pair(name, isComplete));
  }
  auto all = nlohmann::json::array();
  std::vector<TableRow> rows = {{"NAME", "CREATED (UTC)", "STATE"}};
  for (const auto& [created, snapshot] : byTime) {
    const char* state = snapshot.second ? "complete" : "unfinished";
    all.push_back({{"name", snapshot.first}, {"created", jsonTime(created)}, {"state", state}});
    rows.push_back({snapshot.first, jsonTime(created).substr(0, 19).replace(10, 1, " "), state});
  }
  if (request.json)
    std::puts(jsonBlock(all).c_str());
  else if (byTime.empty())
    std::puts("There are no snapshots.");
  else
    for (const auto& line : layOutTable(rows, "lll")) std::puts(line.c_str());
}

// It loses its name first, so that no partial snapshot is left under it.
void remove(const Folder& directory, const Request& request) {
  for (const auto& name : request.words) {
    const bool isUnfinished = name.starts_with(kUnfinishedPrefix) && name.find('/') == name.npos;
    if (!isUnfinished) openSnapshot(directory, name).mark(".", kSealed, true);
    const Folder snapshots = directory.open(kSnapshotsName);
    const auto doomed = temporaryName(kUnfinishedPrefix);
    if (renameat(snapshots.fd(), name.c_str(), snapshots.fd(), doomed.c_str()) != 0)
      failAt("delete", snapshots.pathOf(name));
    snapshots.remove(doomed);
  }
  dropSnapshotsIfEmpty(directory);
}

// Missing directories on the way are created, and get their attributes from the snapshot.
uint64_t restorePath(const Folder& from, const Folder& into, const std::string& path,
                     const Folder& staging, bool removesOthers) {
  const size_t slash = path.find('/');
  const auto name = path.substr(0, slash);
  if (slash == std::string::npos) {
    const auto copy = temporaryName("");
    cloneEntry(from, name, staging, copy, false);
    return mergeEntry(staging, copy, into, name, removesOthers);
  }
  const Folder source = from.open(name);
  const bool isMissing = !into.find(name);
  const Folder target = isMissing ? into.makePrivate(name) : into.open(name);
  const auto count = restorePath(source, target, path.substr(slash + 1), staging, removesOthers);
  if (isMissing) applyAttributes(target, ".", readAttributes(source, ".", source.stat()));
  return count;
}

void restore(const Folder& directory, const Request& request) {
  const Folder snapshot = openSnapshot(directory, request.words[0]);
  if (!snapshot.isImmutable()) throw Failure(EINVAL, snapshot.path() + " is unfinished");
  std::vector<std::string> paths;
  for (size_t i = 1; i < request.words.size(); ++i) {
    auto path = std::filesystem::path(request.words[i]).lexically_normal().string();
    if (path.ends_with('/')) path.pop_back();
    if (path != "." && !backup::isPlainRelativePath(path))
      throw Failure(EINVAL,
                    "'" + request.words[i] + "' must be a path relative to " + directory.path());
    paths.push_back(path);
  }
  if (paths.empty()) paths = {"."};
  const Folder snapshots = directory.open(kSnapshotsName);
  const Staging staging(snapshots, kUnfinishedPrefix);
  uint64_t count = 0;
  for (const auto& path : paths)
    count += restorePath(snapshot, directory, path, staging.folder(), request.removesOthers);
  std::printf("restored %s entries\n", std::to_string(count).c_str());
}

void diff(const Folder& directory, const Request& request) {
  const Folder before = openSnapshot(directory, request.words[0]);
  const Folder after =
      request.words.size() > 1 ? openSnapshot(directory, request.words[1]) : directory.open(".");
  compareTrees(before, after, [&](Difference kind, const std::string& path) {
    const char* word = kind == Difference::kAdded     ? "added"
                       : kind == Difference::kRemoved ? "removed"
                                                      : "modified";
    if (request.json)
      std::puts(jsonLine({{"change", word}, {"path", path}}).c_str());
    else
      std::printf("%c %s\n", static_cast<char>(kind), listedName(path).c_str());
  });
}

struct Verb {
  void (*run)(const Folder& directory, const Request& request);
  size_t wordsLeast, wordsMost;
  const char* arguments;
};
const std::map<std::string, Verb> kVerbs = {
    {"create", {create, 1, 1, "DIR NAME"}},
    {"list", {list, 0, 0, "DIR"}},
    {"delete", {remove, 1, SIZE_MAX, "DIR NAME..."}},
    {"restore", {restore, 1, SIZE_MAX, "DIR NAME [PATH...]"}},
    {"diff", {diff, 1, 2, "DIR NAME [NAME]"}}};

int run(int argc, char** argv) {
  Request request;
  OptionReader reader(argc, argv, ":h", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kName, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kSnapshot.help, stdout), 0;
    (option == 'p' ? request.perFile : option == 'd' ? request.removesOthers : request.json) = true;
  }
  std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
  std::string name = words.empty() ? "" : words[0];
  if (name == "ls") name = "list";
  if (name == "rm" || name == "remove") name = "delete";
  if (!kVerbs.contains(name))
    return usageError(kName, "expected create, list, delete, restore or diff");
  if (name == "list" && words.size() == 1) words.emplace_back(".");
  const Verb& verb = kVerbs.at(name);
  if (words.size() < 2 + verb.wordsLeast || words.size() - 2 > verb.wordsMost)
    return usageError(kName, name + " takes " + verb.arguments);
  if (request.perFile && name != "create")
    return usageError(kName, "--per-file is only for create");
  if (request.removesOthers && name != "restore")
    return usageError(kName, "--delete is only for restore");
  if (request.json && (name == "delete" || name == "restore"))
    return usageError(kName, "--json is only for create, list and diff");
  request.words.assign(words.begin() + 2, words.end());
  return reportingFailures(kName, [&] {
    const Folder directory(words[1]);
    requireTrainfs(directory);
    return verb.run(directory, request), 0;
  });
}

constexpr const char* kHelp = R"(Usage: tfs snapshot create [--per-file] [--json] DIR NAME
       tfs snapshot list [--json] [DIR]
       tfs snapshot diff [--json] DIR NAME [NAME]
       tfs snapshot restore [--delete] DIR NAME [PATH...]
       tfs snapshot delete DIR NAME...
A snapshot is a read-only copy of a directory at one instant, and shares its data. Any program can
read it at DIR/.snapshots/NAME, which listings do not show. Root and the owner of DIR can make one.

  diff      lists what has been added (+), removed (-) or modified (M) since the first snapshot
  restore   puts back what was removed or modified, in all of DIR or in the PATHs, which are
            relative to it

  --per-file  create succeeds even if the tree keeps changing; each file is still consistent
  --delete    restore also removes what was added
  --json      print the result as JSON

Examples:
  tfs snapshot create /mnt/trainfs/datasets/laion v3
  tfs snapshot restore /mnt/trainfs/datasets/laion v3 shards/00042.tar
)";

}  // namespace

const Command kSnapshot = {kName, "create, compare and restore snapshots of a directory", kHelp,
                           run};

}  // namespace trainfs::tfs
