#include "backup/engine/backup_run.h"

#include <algorithm>
#include <chrono>

#include "admin/cluster/cluster.h"
#include "admin/health/clock_health.h"
#include "admin/services/config_client.h"
#include "backup/engine/backup_source.h"
#include "backup/status.h"
#include "snapshot/work_directory.h"

namespace trainfs::tfs {
namespace {

using backup::BackupClass;
using backup::JobStatus;

constexpr const char* kWorkName = ".backup";

Mount mountOfSource(const backup::Policy& policy) {
  const auto mounts = trainfsMounts();
  const Mount* mount = mountOf(mounts, policy.source);
  if (mount == nullptr) throw Failure(ENOTTY, policy.source + " is not on a trainfs mount");
  return *mount;
}

std::chrono::nanoseconds agreedTime(const Mount& mount, const Warn& warn) {
  const std::chrono::seconds correction(askClockCorrection(mount));
  if (correction.count() != 0)
    warn("this node's clock is off by " + std::to_string(-correction.count()) +
         " s; using the time of the servers");
  return std::chrono::system_clock::now().time_since_epoch() + correction;
}

class BackupRun {
 public:
  BackupRun(const backup::Policy& policy, const BackupScope& scope, const BackupEvents& events)
      : policy_(policy),
        scope_(scope),
        events_(events),
        mount_(mountOfSource(policy)),
        work_(openWorkDirectory(Folder(policy.source), kWorkName)),
        start_(agreedTime(mount_, events.warn)) {}

  int run() {
    for (const auto& job : storedStatus()) {
      const auto* of = policy_.findClass(job.className);
      if (of == nullptr || std::ranges::count(of->destinations, job.destination) == 0)
        publish({job.className, job.destination});
    }
    runClass(policy_.checkpoint);
    for (const auto& each : policy_.classes) runClass(each);
    return code_;
  }

 private:
  uint64_t secondsNow() const {
    return (start_ + (std::chrono::steady_clock::now() - startedAt_)) / std::chrono::seconds(1);
  }

  std::vector<JobStatus> storedStatus() const {
    const auto status = askCluster(mount_);
    if (!status.error.empty()) throw Failure(EIO, "cannot query the MDS: " + status.error);
    return backup::statusIn(status.config);
  }

  void publish(const JobStatus& job, const JobStatus* before = nullptr) const {
    const auto parameters = backup::parametersOf(job);
    for (size_t i = 0; i < parameters.size(); ++i) {
      if (before != nullptr && backup::parametersOf(*before)[i] == parameters[i]) continue;
      const auto answer = setParameter(mount_, parameters[i].first, parameters[i].second);
      if (answer.code != 0)
        throw Failure(answer.code, "cannot record the status of the backup: " + answer.message);
    }
  }

  std::vector<JobStatus> chooseJobs(const BackupClass& of) const {
    const auto stored = storedStatus();
    std::vector<JobStatus> jobs;
    for (const auto& name : of.destinations) {
      JobStatus job{of.name, name};
      for (const auto& each : stored)
        if (each.className == of.name && each.destination == name) job = each;
      if (!isChosen(scope_.destinations, name) ||
          (scope_.onlyDue && !backup::isRunDue(job, of.everySeconds, secondsNow())))
        continue;
      if (job.overdue == 0) {  // a first backup that never ends must be noticed too
        const JobStatus before = job;
        job.overdue = secondsNow() + (2 * of.everySeconds);
        publish(job, &before);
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
    const uint64_t begun = secondsNow();
    std::unique_ptr<BackupSource> source;
    std::optional<Failure> sourceFailure;
    bool isStored = false;
    for (const auto& job : chooseJobs(of)) {
      try {
        if (sourceFailure) throw Failure(*sourceFailure);
        auto repository = open(job.destination);
        if (!source) source = prepare(of, sourceFailure);
        const auto stored = source->storeAt(repository, static_cast<int64_t>(begun));
        isStored = true;
        repository.expire(of, static_cast<int64_t>(secondsNow()));
        publish({job.className, job.destination, begun, 0, secondsNow() + (2 * of.everySeconds)},
                &job);
        events_.stored(job, stored);
      } catch (const Failure& error) {
        noteFailure(job, error);
      }
    }
    if (isStored) source->noteStored();
  }

  // Two classes must not create the repository at once.
  Repository open(const std::string& destination) const {
    const auto lock = lockIn(work_, "destination." + destination, true);
    return {*policy_.findDestination(destination), true};
  }

  std::unique_ptr<BackupSource> prepare(const BackupClass& of,
                                        std::optional<Failure>& failed) const {
    try {
      return &of == &policy_.checkpoint ? takeCheckpoint(mount_, of)
                                        : snapshotFiles(policy_, of, work_, events_.warn);
    } catch (const Failure& error) {
      failed = error;
      throw;
    }
  }

  void noteFailure(const JobStatus& job, const Failure& error) {
    events_.failed(job, error);
    if (code_ == 0) code_ = error.code;
    JobStatus failed = job;
    failed.failed = secondsNow();
    publish(failed, &job);
  }

  const backup::Policy& policy_;
  const BackupScope& scope_;
  const BackupEvents& events_;
  const Mount mount_;
  const Folder work_;
  const std::chrono::nanoseconds start_;  // since 1970
  const std::chrono::steady_clock::time_point startedAt_ = std::chrono::steady_clock::now();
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
          false};
}

int runBackups(const backup::Policy& policy, const BackupScope& scope, const BackupEvents& events) {
  if (geteuid() != 0) throw Failure(EPERM, "only root can make backups");
  return BackupRun(policy, scope, events).run();
}

}  // namespace trainfs::tfs
