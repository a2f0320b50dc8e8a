#include "tfs/snapshot/schedule.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <ctime>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mount_attributes.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/table.h"
#include "admin/services/config_client.h"
#include "backup_formats/snapshot_schedules.h"
#include "snapshot/schedule_run.h"
#include "snapshot/snapshot_directory.h"
#include "tfs/access/manager_warning.h"
#include "tfs/access/sources.h"
#include "tfs/access/unmounted.h"
#include "tfs/cli/input_text.h"
#include "tfs/layout/layout_format.h"
#include "tfs/snapshot/snapshot_commands.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

// A symlink or another mount below a trainfs mount point can lead to any file system.
Folder openScheduledDirectory(const std::string& path) {
  std::error_code error;
  const auto real = std::filesystem::canonical(path, error);
  if (error) failAt("open", path, error.value());
  Folder directory(real);
  requireTrainfs(directory);
  if (!directory.marks())
    throw Failure(ENOTTY, path + " is not on trainfs, or the mount's client is too old");
  return directory;
}

UnmountedFile openUnmountedDirectory(UnmountedFiles& files, const std::string& word) {
  auto directory = files.open(word);
  if (!S_ISDIR(directory.file.mode)) failAt("open", word, ENOTDIR);
  return directory;
}

struct DirectoryToSchedule {
  std::string path;
  InodeId inode;
};

[[noreturn]] void refuseToScheduleSnapshot(const std::string& path) {
  throw Failure(EINVAL, path + " belongs to a snapshot, and cannot be scheduled");
}

DirectoryToSchedule findMountedToSchedule(const std::string& path) {
  const Folder directory = openScheduledDirectory(path);
  const bool holdsSnapshots = directory.path().ends_with(std::string("/") + kSnapshotsName) &&
                              Folder(directory.pathOf("..")).hasSnapshots();
  if (holdsSnapshots || (directory.marks().value_or(0) & (kSealed | kUncharged)) != 0)
    refuseToScheduleSnapshot(directory.path());
  findSnapshots(directory);  // it fails if an ordinary entry has the name
  return {directory.path(), {directory.stat().st_ino}};
}

DirectoryToSchedule findUnmountedToSchedule(const std::string& word) {
  UnmountedFiles files;
  const auto [fileSystem, volume, directory] = openUnmountedDirectory(files, word);
  const VolumeFile parent = files.open(word + "/..").file;
  const auto beside = volume.lookUp(parent.inode, kSnapshotsName);
  const bool holdsSnapshots =
      (parent.flags & kHasSnapshots) != 0 && beside && beside->inode == directory.inode;
  if (holdsSnapshots || (directory.flags & (kSealed | kUncharged)) != 0)
    refuseToScheduleSnapshot(word);
  if ((directory.flags & kHasSnapshots) == 0 && volume.lookUp(directory.inode, kSnapshotsName))
    throw Failure(EEXIST, word + "/" + kSnapshotsName +
                              " was not made by tfs; rename it to use snapshots here");
  return {word, directory.inode};
}

// Calls `use` with the file system and the inode of DIR, or of --fid.
int withScheduledDirectory(const ScheduleRequest& request, const std::string& verb,
                           const std::function<void(const Mount&, InodeId)>& use) {
  if (request.words.size() > 1 || (request.words.empty() && !request.fid))
    return usageError(kSnapshot.name, verb + " takes DIR, or --fid FID [PATH|SOURCE]");
  return reportingFailures(kSnapshot.name, [&] {
    auto words = request.words;
    InodeId inode = request.fid.value_or(kNoInode);
    if (!request.fid && namesUnmountedFile(words[0])) {
      UnmountedFiles files;
      inode = openUnmountedDirectory(files, words[0]).file.inode;
    } else if (!request.fid) {
      const Folder directory = openScheduledDirectory(words[0]);
      words = {directory.path()};
      inode = {directory.stat().st_ino};
    }
    return withOneSource(kSnapshot.name, words,
                         [&](const Mount& mount) { return use(mount, inode), 0; });
  });
}

void storeScheduleRule(const Mount& mount, InodeId directory, std::optional<uint64_t> rule) {
  const auto name = backup::scheduleParameter(directory, backup::ScheduleField::kRule);
  if (const auto refusal = setParameter(mount, name, rule)) throw Failure(refusal);
}

// Empty if the caller is not an administrator, or the mount does not show the directory.
std::string pathOfScheduled(const Mount& mount, InodeId directory, UnmountedFiles& files) {
  if (mount.point.empty()) {
    const auto key = ownKey(mount);
    if (key ? key->role != auth::Role::kAdmin : geteuid() != 0) return "";
    const auto source = mount.source.substr(0, mount.source.find(":/") + 2) + mount.fsname;
    try {
      const auto names = files.open(source).volume.names(directory);
      return names && !names->empty() && !names->front().path.empty() ? source + names->front().path
                                                                      : "";
    } catch (const Failure&) {
      return "";  // the list is of use without the paths
    }
  }
  const auto names = readNames(mount.point, directory);
  if (!names || names->empty() || !isBelow(names->front().path, mount.root)) return "";
  const std::string& path = names->front().path;
  return mount.point + (path == "/" ? "" : path.substr(mount.root == "/" ? 0 : mount.root.size()));
}

std::string stateOfSchedule(const backup::SnapshotSchedule& schedule) {
  if (schedule.failed != 0) return "failed";
  if (std::cmp_greater(std::time(nullptr), schedule.overdueAfter())) return "overdue";
  return schedule.good == 0 ? "pending" : "ok";
}

void printSchedules(const Mount& mount, bool json) {
  const auto timeOf = [](uint64_t seconds) {
    return seconds == 0 ? "" : jsonTime({static_cast<int64_t>(seconds), 0});
  };
  UnmountedFiles files;
  auto all = nlohmann::json::array();
  std::vector<TableRow> rows = {
      {"FID", "DIRECTORY", "EVERY", "KEEP", "LAST GOOD RUN (UTC)", "STATE"}};
  for (const auto& schedule : backup::schedulesIn(fetchScheduleConfig(mount))) {
    const auto path = pathOfScheduled(mount, schedule.directory, files);
    const auto state = stateOfSchedule(schedule);
    const auto error = schedule.failed != 0 ? schedule.errorText() : "";
    const auto good = timeOf(schedule.good);
    all.push_back({{"fid", formatFid(schedule.directory)},
                   {"path", textOrNull(path)},
                   {"every_seconds", schedule.everySeconds},
                   {"keep", schedule.keep},
                   {"state", state},
                   {"last_good", textOrNull(good)},
                   {"last_failed", textOrNull(timeOf(schedule.failed))},
                   {"error", textOrNull(error)}});
    rows.push_back({formatFid(schedule.directory), path.empty() ? "-" : printable(path),
                    formatDuration(schedule.everySeconds), std::to_string(schedule.keep),
                    good.empty() ? "-" : good.substr(0, 19).replace(10, 1, " "), state});
    if (!error.empty()) rows.back().back() += ": " + error;
  }
  if (json)
    printJson(all);
  else if (all.empty())
    std::puts("There are no snapshot schedules.");
  else
    for (const auto& line : layOutTable(rows, "lllrll")) std::puts(line.c_str());
}

}  // namespace

OptionTable ScheduleRequest::options() {
  const CommandOption::Take takeEvery = [this](const char* text) -> std::string {
    // A bare number would mean seconds, and the schedule would soon replace all of its snapshots.
    const bool hasUnit =
        std::string_view(text).find_first_not_of("0123456789. ") != std::string_view::npos;
    const bool isValid = hasUnit && parseDuration(text, everySeconds) && everySeconds >= 1 &&
                         everySeconds <= backup::kScheduleEverySecondsMax;
    return isValid ? "" : "--every takes a time from 1s to 365d with a unit, such as 30m or 1h";
  };
  const CommandOption::Take takeKeep = [this](const char* text) -> std::string {
    keep = parseDigits<uint64_t>(text).value_or(0);
    if (keep >= 1 && keep <= backup::kScheduleKeepMax) return "";
    return "--keep takes a number of snapshots from 1 to " +
           std::to_string(backup::kScheduleKeepMax);
  };
  const CommandOption::Take takeFid = [this](const char* text) -> std::string {
    return parseFid(text, fid.emplace()) ? "" : "--fid takes a FID such as [0x0:0x2:0x0]";
  };
  return {{"every", 0, takeEvery}, {"keep", 0, takeKeep}, {"fid", 0, takeFid}, {"due", 0, onlyDue}};
}

int setSnapshotSchedule(const ScheduleRequest& request) {
  if (request.words.size() != 1 || request.everySeconds == 0 || request.keep == 0)
    return usageError(kSnapshot.name,
                      "schedule takes DIR --every TIME --keep N; `schedules` lists them, and "
                      "`unschedule` removes one");
  return reportingFailures(kSnapshot.name, [&] {
    const std::string& word = request.words[0];
    const auto [path, inode] =
        namesUnmountedFile(word) ? findUnmountedToSchedule(word) : findMountedToSchedule(word);
    return withOneSource(kSnapshot.name, {path}, [&](const Mount& mount) {
      fetchScheduleConfig(mount);  // it checks the feature level
      storeScheduleRule(mount, inode,
                        backup::encodeScheduleRule(request.everySeconds, request.keep));
      std::printf("scheduled %s: every %s, keeping %s\n", printable(path).c_str(),
                  formatDuration(request.everySeconds).c_str(),
                  std::to_string(request.keep).c_str());
      warnIfNoManager(kSnapshot.name, mount, "no snapshots are made");
      return 0;
    });
  });
}

int listSnapshotSchedules(const ScheduleRequest& request) {
  if (request.words.size() > 1) return usageError(kSnapshot.name, "schedules takes [PATH|SOURCE]");
  return reportingFailures(kSnapshot.name, [&] {
    return withOneSource(kSnapshot.name, request.words, [&](const Mount& mount) {
      return printSchedules(mount, request.json), 0;
    });
  });
}

int removeSnapshotSchedule(const ScheduleRequest& request) {
  return withScheduledDirectory(request, "unschedule", [](const Mount& mount, InodeId directory) {
    if (!backup::findSchedule(fetchScheduleConfig(mount), directory))
      throw Failure(ENOENT, "the directory has no snapshot schedule; see `tfs snapshot schedules`");
    storeScheduleRule(mount, directory, std::nullopt);
  });
}

int runSnapshotSchedule(const ScheduleRequest& request) {
  return withScheduledDirectory(request, "run", [&](const Mount& mount, InodeId directory) {
    const bool isNamed = !request.fid && namesUnmountedFile(request.words[0]);
    runSchedule(mount, directory, isNamed ? request.words[0] : "", request.onlyDue,
                [](const std::string& line) { std::puts(printable(line).c_str()); });
  });
}

}  // namespace trainfs::tfs
