#include "snapshot/schedule_run.h"

#include <ctime>
#include <map>

#include "admin/cluster/cluster.h"
#include "admin/health/clock_health.h"
#include "admin/services/config_client.h"
#include "backup_formats/snapshot_schedules.h"
#include "snapshot/private_mount.h"
#include "snapshot/scheduled_snapshots.h"
#include "snapshot/work_directory.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

// Below the root of the file system, where the owner of a directory cannot replace its lock.
constexpr const char* kScheduleLocksName = ".schedules";

class ScheduleRun {
 public:
  ScheduleRun(const Mount& fileSystem, InodeId directory, std::string shownAs, bool onlyDue,
              const std::function<void(const std::string&)>& report)
      : fileSystem_(fileSystem),
        directory_(directory),
        shownAs_(std::move(shownAs)),
        onlyDue_(onlyDue),
        report_(report) {}

  void run() const {
    if (!isWanted()) return;
    try {
      if (lockAndRun() || onlyDue_) return;
    } catch (const Failure& error) {
      recordFailure(error.code);
      throw;
    } catch (const std::runtime_error&) {
      recordFailure(EIO);
      throw;
    }
    throw Failure(EBUSY, "another run of this schedule has not ended yet");
  }

 private:
  uint64_t secondsNow() const { return std::time(nullptr) + clockCorrection_; }

  std::optional<backup::SnapshotSchedule> storedSchedule() const {
    return backup::findSchedule(fetchScheduleConfig(fileSystem_), directory_);
  }

  bool isWanted() const {
    const auto schedule = storedSchedule();
    if (!schedule && !onlyDue_) throw Failure(ENOENT, "the directory has no snapshot schedule");
    return schedule && (!onlyDue_ || schedule->isDue(secondsNow()));
  }

  // False: another run has the lock.
  bool lockAndRun() const {
    const Folder root = mountPrivately(fileSystem_);
    const auto lock = lockIn(openWorkDirectory(root, kScheduleLocksName),
                             std::to_string(directory_.value), false);
    if (!lock) return false;
    if (!isWanted()) return true;  // another run may have ended meanwhile
    const uint64_t begun = secondsNow();
    protect(openByInode(root, directory_, shownAs_));
    const auto refusal = record(backup::ScheduleField::kGood, begun);
    if (refusal && storedSchedule())
      throw Failure(refusal.code, "cannot record the status of the schedule: " + refusal.message);
    return true;
  }

  // Remains that cannot be removed must not prevent a snapshot.
  void protect(const Folder& directory) const {
    Failure ofRemains;
    try {
      removeScheduleRemains(directory);
    } catch (const Failure& error) {
      ofRemains = error;
    }
    const auto snapshots = directory.pathOf(kSnapshotsName);
    if (needsScheduledSnapshot(directory)) {
      const auto [name, totals] = createScheduledSnapshot(directory, secondsNow());
      report_("created " + joinPath(snapshots, name));
      reportReleasedFiles(totals, report_, report_);
    } else if (!onlyDue_) {
      report_(directory.path() + " is unchanged or empty, and needs no snapshot");
    }
    std::map<std::string, SnapshotMounts> mounted;
    // An administrator can change or remove the schedule during a long run.
    while (const auto schedule = storedSchedule()) {
      const auto expired = expireScheduledSnapshot(directory, schedule->keep, mounted);
      if (!expired) break;
      report_("deleted " + joinPath(snapshots, *expired));
    }
    for (const auto& [name, mounts] : mounted)
      report_("kept " + joinPath(snapshots, name) + ", which is " + mounts.describe());
    if (ofRemains) throw Failure(ofRemains);
  }

  Failure record(backup::ScheduleField field, uint64_t value) const {
    return setParameter(fileSystem_, backup::scheduleParameter(directory_, field), value);
  }

  // If this fails too, the schedule becomes overdue.
  void recordFailure(int error) const {
    if (!record(backup::ScheduleField::kError, error))
      record(backup::ScheduleField::kFailed, secondsNow());
  }

  const Mount& fileSystem_;
  const InodeId directory_;
  const std::string shownAs_;
  const bool onlyDue_;
  const std::function<void(const std::string&)>& report_;
  const int64_t clockCorrection_ = askClockCorrection(fileSystem_);
};

}  // namespace

ClusterConfig fetchScheduleConfig(const Mount& fileSystem) {
  auto status = askCluster(fileSystem, kStatusSummary);
  if (!status.error.empty()) throw noReply(status.error);
  if (status.featureLevel < kLevelOwnedSnapshots)
    throw Failure(EOPNOTSUPP, "snapshot schedules need feature level 9; run `tfs upgrade`");
  return std::move(status.config);
}

void runSchedule(const Mount& fileSystem, InodeId directory, const std::string& shownAs,
                 bool onlyDue, const std::function<void(const std::string&)>& report) {
  ScheduleRun(fileSystem, directory, shownAs, onlyDue, report).run();
}

}  // namespace trainfs::tfs
