#include "backup/backup_run.h"

#include <algorithm>
#include <chrono>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "admin/health/clock_health.h"
#include "admin/services/config_client.h"
#include "backup/backup_source.h"
#include "backup/upkeep.h"
#include "backup_formats/status.h"
#include "snapshot/work_directory.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

using backup::BackupClass;
using backup::JobStatus;

constexpr const char* kWorkName = ".backup";

std::chrono::nanoseconds agreedTime(const Mount& mount, const Warn& warn) {
  const std::chrono::seconds correction(askClockCorrection(mount));
  if (correction.count() != 0)
    warn("this node's clock is off by " + std::to_string(-correction.count()) +
         " s; using the time of the servers");
  return std::chrono::system_clock::now().time_since_epoch() + correction;
}

std::optional<Mount> findSourceMount(const backup::Policy& policy) {
  const auto mounts = trainfsMounts();
  if (const Mount* mount = mountOf(mounts, policy.source)) return *mount;
  if (policy.mountSource.empty()) return std::nullopt;
  return mountFrom(policy.mountSource);
}

Failure askFileSystemUuid(const Mount& mount, std::string& uuid) {
  return callLeader(mount, [&](MdsConnection& mds) {
    uuid = mds.identity().uuid;
    return Failure();
  });
}

ClusterStatus askClusterForBackup(const Mount& mount) {
  auto status = askCluster(mount, kStatusSummary);
  if (!status.error.empty()) throw Failure(EIO, "cannot query the MDS: " + status.error);
  return status;
}

class BackupRun {
 public:
  BackupRun(const backup::Policy& policy, const BackupScope& scope, const BackupEvents& events)
      : policy_(policy),
        scope_(scope),
        events_(events),
        mount_(mountOfBackupSource(policy)),
        work_(openBackupWork(policy)),
        start_(agreedTime(mount_, events.warn)) {}

  int run() {
    for (const auto& job : askStatus(mount_)) {
      const auto* of = policy_.findClass(job.className);
      if (of == nullptr || std::ranges::count(of->destinations, job.destination) == 0)
        publishStatus(mount_, {job.className, job.destination}, job);
    }
    if (const auto error = askFileSystemUuid(mount_, fileSystem_); error || fileSystem_.empty())
      throw Failure(EIO, "cannot query the MDS for its UUID: " + error.message);
    warnIfFails([&] { followChanges(policy_, mount_); });
    runClass(policy_.checkpoint);
    for (const auto& each : policy_.classes) runClass(each);
    return code_;
  }

 private:
  using Note = DestinationNotes::Kind;

  // What the destinations of a class share.
  struct ClassRun {
    const BackupClass& of;
    Time begun;
    std::unique_ptr<BackupSource> source = nullptr;
    std::optional<Failure> sourceFailure = std::nullopt;
    bool isStored = false;
  };

  Time timeNow() const {
    const auto now = start_ + (std::chrono::steady_clock::now() - startedAt_);
    return {now / std::chrono::seconds(1),
            static_cast<uint32_t>((now % std::chrono::seconds(1)).count())};
  }
  uint64_t secondsNow() const { return timeNow().seconds; }

  // For what a backup can do without.
  void warnIfFails(const std::function<void()>& work) const {
    try {
      work();
    } catch (const std::runtime_error& error) {
      events_.warn(error.what());
    }
  }

  bool isDue(const BackupClass& of, const JobStatus& job) const {
    if (!backup::isRunDue(job, of.everySeconds, secondsNow())) return false;
    return job.failed == 0 || backup::isDueAfterPartial(job, of.everySeconds, secondsNow()) ||
           !DestinationNotes(work_, job.destination).has(Note::kPartial, of.name);
  }

  std::vector<JobStatus> chooseJobs(const BackupClass& of) const {
    const auto stored = askStatus(mount_);
    std::vector<JobStatus> jobs;
    for (const auto& name : of.destinations) {
      JobStatus job = backup::statusOf(stored, of.name, name);
      if (!isChosen(scope_.destinations, name) || (scope_.onlyDue && !isDue(of, job))) continue;
      if (job.overdue == 0) {  // a first backup that never ends must be noticed too
        const JobStatus before = job;
        job.overdue = secondsNow() + (2 * of.everySeconds);
        publishStatus(mount_, job, before);
      }
      jobs.push_back(std::move(job));
    }
    return jobs;
  }

  void runClass(const BackupClass& of) {
    if (!isChosen(scope_.classes, of.name)) return;
    const auto lock = lockIn(work_, of.name, false);
    if (!lock && !scope_.onlyDue) {
      events_.warn(of.name + ": another run has it");
      code_ = EBUSY;
    }
    if (!lock) return;
    ClassRun current{.of = of, .begun = timeNow()};
    for (auto& job : chooseJobs(of)) {
      try {
        runJob(current, job);
      } catch (const Failure& error) {
        noteFailure(job, error);
      } catch (const std::exception& error) {
        noteFailure(job, Failure(EIO, error.what()));
      }
    }
    if (current.isStored) warnIfFails([&] { current.source->noteStored(); });
  }

  // Keeps `job` equal to what it publishes.
  void runJob(ClassRun& current, JobStatus& job) {
    const auto& of = current.of;
    const JobStatus atStart = job;
    const DestinationNotes notes(work_, job.destination);
    notes.remove(Note::kPartial, of.name);
    if (current.sourceFailure) throw Failure(*current.sourceFailure);
    notes.lockShared(events_.warn);
    auto repository = open(job.destination);
    warnIfFails([&] { noteStatusEvidence(repository, notes, of, job, current.begun.seconds); });
    const auto before = review(repository, notes, job);
    repository.setContext({.holds = heldBackupsOf(repository, before, of.name),
                           .goodSeconds = static_cast<int64_t>(job.good),
                           .warn = events_.warn});
    if (!current.source) prepare(current);

    warnIfFails([&] { notes.add(Note::kAttempt, {of.name}); });
    const auto result = store(current, repository, notes, job);
    const bool isPartial = result.backup.isPartial;
    current.isStored = current.isStored || !isPartial || &of != &policy_.checkpoint;
    notes.remove(Note::kAttempt, of.name);
    if (isPartial) {
      warnIfFails([&] { notes.add(Note::kPartial, {of.name}); });
      publishFailure(job, EIO);
    } else {
      publishSuccess(job, current);
    }

    const auto expire = [&] {
      auto plan = review(repository, notes, job);
      warnOfKeptBackups(job, atStart);
      if (takeTurnForExpiry(repository, notes, plan, of, timeNow().seconds, events_.warn)) {
        // The backups that other classes have made meanwhile can hold older ones.
        if (repository.refresh()) plan = review(repository, notes, job);
        removeExpiredBackups(policy_, repository, notes, plan);
      }
      warnOfOverdueExpiry(repository, notes, timeNow().seconds, events_.warn);
    };
    if (isPartial)
      warnIfFails(expire);  // the missing files matter more
    else
      expire();
    events_.stored(job, result);
  }

  BackupResult store(const ClassRun& current, Repository& repository, const DestinationNotes& notes,
                     JobStatus& job) const {
    try {
      return current.source->storeAt(repository, current.begun);
    } catch (const Failure&) {
      if (!repository.isFull()) throw;
      events_.warn(job.destination + " is full; removing expired backups and unfinished uploads");
      bool isFreed = false;
      warnIfFails([&] {
        isFreed = freeDestinationSpace(repository, notes, review(repository, notes, job));
      });
      if (!isFreed) throw;
    }
    notes.lockShared(events_.warn);
    return current.source->storeAt(repository, current.begun);
  }

  // Plans the expiry, and publishes how many backups of the job it keeps for an administrator.
  backup::ExpiryPlan review(const Repository& repository, const DestinationNotes& notes,
                            JobStatus& job) const {
    const auto statuses = askStatus(mount_);
    auto plan = planExpiryAt(policy_, repository, &notes, statuses, timeNow().seconds);
    const auto stored = backup::statusOf(statuses, job.className, job.destination);
    job = withExpiryCounts(stored, repository, plan);
    warnIfFails([&] { publishStatus(mount_, job, stored); });
    return plan;
  }

  // Below kLevelBackups every run warns, because the status has no counts.
  void warnOfKeptBackups(const JobStatus& job, const JobStatus& before) const {
    const auto subject = job.className + " to " + job.destination + ": ";
    if (job.held > before.held)
      events_.warn(subject + "an earlier backup is held; see `tfs backup list`, and run " +
                   "`tfs backup release` if you do not need it");
    if (job.foreign > before.foreign)
      events_.warn(subject + "backups of another file system are kept; see `tfs backup list`, " +
                   "and run `tfs backup adopt` to let them expire");
  }

  // Two classes must not create the repository at once.
  Repository open(const std::string& destination) const {
    const auto lock = lockIn(work_, "destination." + destination, true);
    return {*policy_.findDestination(destination), fileSystem_, true};
  }

  void prepare(ClassRun& current) const {
    try {
      current.source = &current.of == &policy_.checkpoint
                           ? takeCheckpoint(mount_, current.of)
                           : snapshotFiles({policy_, current.of, mount_, work_, askStatus(mount_),
                                            events_.warn});
    } catch (const Failure& error) {
      current.sourceFailure = error;
      throw;
    }
  }

  void publishSuccess(JobStatus& job, const ClassRun& current) const {
    JobStatus good = job;
    good.good = current.begun.seconds;
    good.failed = 0;
    good.overdue = secondsNow() + (2 * current.of.everySeconds);
    publishStatus(mount_, good, job);
    job = std::move(good);
  }

  void publishFailure(JobStatus& job, int code) {
    if (code_ == 0) code_ = code;
    const JobStatus before = job;
    job.failed = secondsNow();
    publishStatus(mount_, job, before);
  }

  void noteFailure(JobStatus& job, const Failure& error) {
    events_.failed(job, error);
    publishFailure(job, error.code);
  }

  const backup::Policy& policy_;
  const BackupScope& scope_;
  const BackupEvents& events_;
  const Mount mount_;
  const Folder work_;
  const std::chrono::nanoseconds start_;  // since 1970
  const std::chrono::steady_clock::time_point startedAt_ = std::chrono::steady_clock::now();
  std::string fileSystem_;
  int code_ = 0;
};

}  // namespace

bool isChosen(const std::vector<std::string>& chosen, const std::string& name) {
  return chosen.empty() || std::ranges::count(chosen, name) != 0;
}

Repository openChosen(const backup::Policy& policy, const BackupScope& scope) {
  if (scope.destinations.size() > 1) throw Failure(EINVAL, "give --from only once");
  return {scope.destinations.empty() ? policy.destinations.front()
                                     : *policy.findDestination(scope.destinations[0]),
          fileSystemOf(policy), false};
}

std::string fileSystemOf(const backup::Policy& policy) {
  const auto mount = findSourceMount(policy);
  std::string uuid;
  return !mount || askFileSystemUuid(*mount, uuid) ? "" : uuid;
}

Mount mountOfBackupSource(const backup::Policy& policy) {
  const auto mount = findSourceMount(policy);
  if (!mount)
    throw Failure(
        ENOTTY,
        policy.source + " is not on a trainfs mount; mount it, or add mount-source to the policy");
  return *mount;
}

Folder openBackupWork(const backup::Policy& policy) {
  return openWorkDirectory(Folder(policy.source), kWorkName);
}

std::optional<Folder> findBackupWork(const backup::Policy& policy) {
  const auto path = joinPath(joinPath(policy.source, kSnapshotsName), kWorkName);
  if (geteuid() != 0 || access(path.c_str(), F_OK) != 0) return std::nullopt;
  return openBackupWork(policy);
}

std::vector<JobStatus> askStatus(const Mount& mount) {
  return backup::statusIn(askClusterForBackup(mount).config);
}

void publishStatus(const Mount& mount, const JobStatus& job, const JobStatus& before) {
  const auto parameters = backup::parametersOf(job);
  const auto old = backup::parametersOf(before);
  std::optional<bool> hasLevel;
  for (size_t i = 0; i < parameters.size(); ++i) {
    const auto& [name, value] = parameters[i];
    if (value == old[i].second) continue;
    if (backup::needsLevelBackups(name)) {
      if (!hasLevel) hasLevel = askClusterForBackup(mount).featureLevel >= kLevelBackups;
      if (!*hasLevel) continue;
    }
    if (const auto answer = setParameter(mount, name, value); answer.code != 0)
      throw Failure(answer.code, "cannot record the status of the backup: " + answer.message);
  }
}

int runBackups(const backup::Policy& policy, const BackupScope& scope, const BackupEvents& events) {
  if (geteuid() != 0) throw Failure(EPERM, "only root can make backups");
  return BackupRun(policy, scope, events).run();
}

}  // namespace trainfs::tfs
