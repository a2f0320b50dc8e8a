#include "backup/restore/backup_proof.h"

#include <fcntl.h>
#include <unistd.h>

#include <ctime>
#include <fstream>
#include <map>

#include "admin/cluster/cluster.h"
#include "admin/health/clock_health.h"
#include "backup/backup_source.h"
#include "backup/destination_notes.h"
#include "backup/plan/proof_sample.h"
#include "backup/restore/backup_choice.h"
#include "backup/restore/staged_backup.h"
#include "snapshot/mds_walk.h"
#include "snapshot/snapshot_directory.h"
#include "snapshot/tree_remove.h"
#include "snapshot/work_directory.h"
#include "tree/file_origin.h"

namespace trainfs::tfs {
namespace {

// The name of the lock and of the scratch space in the work directory. No class begins with a dot.
constexpr const char* kProofName = ".proof";

// Follows no symlink. The descriptor is closed if there is no regular file.
Descriptor openSampledFile(const Folder& top, const std::string& path) {
  const auto entry = findBelow(top, path);
  const auto status = entry ? entry->directory.find(entry->name) : std::nullopt;
  if (!entry || !status || !S_ISREG(status->st_mode)) return Descriptor();
  return Descriptor(openat(entry->directory.fd(), entry->name.c_str(),
                           O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOATIME | O_CLOEXEC));
}

bool isAsInManifest(const Descriptor& file, const backup::ManifestEntry& entry) {
  const auto timeOf = [](const timespec& time) {
    return Time{time.tv_sec, static_cast<uint32_t>(time.tv_nsec)};
  };
  struct stat status{};
  return file && fstat(*file, &status) == 0 && status.st_ino == entry.inode &&
         static_cast<uint64_t>(status.st_size) == entry.sizeBytes &&
         timeOf(status.st_mtim) == entry.mtime && timeOf(status.st_ctim) == entry.ctime;
}

// A release changes no time, and can come at any moment.
bool mayNeedDownload(const Descriptor& file) {
  const auto origin = askOrigin(*file);
  return !origin || origin->isClean || origin->isReleased;
}

// Nothing: one of them cannot be read.
std::optional<bool> haveSameBytes(const Descriptor& one, const Descriptor& other) {
  std::string first(kMiB, '\0');
  std::string second(kMiB, '\0');
  for (off_t at = 0;;) {
    const ssize_t most = pread(*one, first.data(), first.size(), at);
    if (most == 0) return true;
    const ssize_t bytes = most < 0 ? -1 : pread(*other, second.data(), most, at);
    if (bytes <= 0) return std::nullopt;
    if (first.compare(0, bytes, second, 0, bytes) != 0) return false;
    at += bytes;
  }
}

class ChainProof {
 public:
  ChainProof(const Repository& repository, const Folder& source, const Folder& scratch)
      : repository_(repository), source_(source), staging_(scratch, "sample-") {}

  ProofTotals run(const StoredBackup& last) {
    const auto chain = requireChain(repository_, last);
    std::map<size_t, std::vector<backup::ManifestEntry>> byBackup;
    for (auto& file : sampleOf(chain)) byBackup[file.backup].push_back(std::move(file.entry));
    for (const auto& [index, files] : byBackup) prove(chain[index], files, std::to_string(index));
    if (!byBackup.empty() && totals_.files == 0)
      throw Failure(EUCLEAN, "the backup lacks all files of the sample; run `tfs backup run`");
    totals_.id = last.id;
    totals_.buckets = last.buckets;
    return totals_;
  }

 private:
  // By descriptor, because the owner of the source could replace a directory on the way.
  std::string pathForRestic(const std::string& name) const {
    return staging_.folder().procPathForChild(name);
  }

  std::vector<backup::SampledFile> sampleOf(const BackupChain& chain) const {
    backup::ProofSample sample(std::random_device{}());
    for (size_t i = 0; i < chain.size(); ++i) {
      const auto file = pathForRestic(kBackupManifest);
      repository_.fetch(chain[i], kBackupManifest, file);
      try {
        std::ifstream in(file, std::ios::binary);
        backup::readManifest(in, [&](auto entry) { sample.offer(i, std::move(entry)); });
      } catch (const std::runtime_error& error) {
        throw Failure(EUCLEAN, "backup " + chain[i].id.substr(0, 8) + ": " + error.what());
      }
      unlink(file.c_str());
      if (chain[i].form == BackupForm::kDelta) repository_.fetch(chain[i], kBackupRemoved, file);
      unlink(file.c_str());
    }
    return sample.take();
  }

  void prove(const StoredBackup& backup, const std::vector<backup::ManifestEntry>& files,
             const std::string& name) {
    const Folder restored = staging_.folder().makePrivate(name);
    std::vector<std::string> patterns;
    patterns.reserve(files.size());
    for (const auto& file : files) patterns.push_back(resticPatternOf({.path = file.path}));
    const auto errors = repository_.restoreMatching(backup, patterns, pathForRestic(name));
    if (!errors.paths.empty()) throw Failure(EUCLEAN, errors.message + "; run `tfs backup verify`");
    for (const auto& file : files) {
      const auto wrong = [&](const std::string& problem) {
        return Failure(EUCLEAN, file.path + " in the backup " + backup.id.substr(0, 8) + " " +
                                    problem + "; run `tfs backup verify`");
      };
      const auto copy = openSampledFile(restored, joinPath(kBackupData, file.path));
      if (!copy && backup.isPartial) continue;  // its run has reported that
      struct stat status{};
      if (!copy || fstat(*copy, &status) != 0) throw wrong("is missing");
      if (static_cast<uint64_t>(status.st_size) != file.sizeBytes) throw wrong("has a wrong size");
      const auto live = openSampledFile(source_, file.path);
      const auto isSame = isAsInManifest(live, file) && !mayNeedDownload(live)
                              ? haveSameBytes(copy, live)
                              : std::nullopt;
      if (isSame && isAsInManifest(live, file)) {
        if (!*isSame) throw wrong("differs from the live file, which has not changed");
        ++totals_.compared;
      }
      ++totals_.files;
      totals_.bytes += file.sizeBytes;
    }
  }

  const Repository& repository_;
  const Folder& source_;
  const Staging staging_;
  ProofTotals totals_;
};

class ProofRun {
 public:
  ProofRun(const backup::Policy& policy, const BackupScope& scope, const ProofEvents& events,
           const Mount& mount)
      : policy_(policy),
        scope_(scope),
        events_(events),
        mount_(mount),
        source_(policy.source),
        work_(openBackupWork(policy)) {}

  int run() {
    const auto lock = lockIn(work_, kProofName, false);
    if (!lock && scope_.onlyDue) return 0;
    if (!lock) throw Failure(EBUSY, "another proof is running; try again later");
    discardTree(work_, kProofName);  // of a run that was killed
    if (!scope_.classes.empty() && isChosen(scope_.classes, backup::kCheckpointClass))
      events_.warn("the recovery checkpoint has no proof; use `tfs backup verify`");
    for (const auto& of : policy_.classes)
      for (const auto& destination : of.destinations)
        if (isChosen(scope_.classes, of.name) && isChosen(scope_.destinations, destination))
          runJob(backup::statusOf(askStatus(mount_), of.name, destination));
    discardTree(work_, kProofName);
    return code_;
  }

 private:
  uint64_t secondsNow() const { return std::time(nullptr) + askClockCorrection(mount_); }

  void runJob(const backup::JobStatus& job) {
    const auto last = std::max(job.proved, job.proofFailed);
    if (scope_.onlyDue &&
        (job.good == 0 || !backup::isProofDue(last, policy_.proveEverySeconds, secondsNow())))
      return;
    std::optional<ProofTotals> totals;
    try {
      totals = prove(job);
      if (!totals) return;
    } catch (const Failure& error) {
      events_.failed(job, error);
      if (code_ == 0) code_ = error.code;
    }
    auto after = job;
    after.proofFailed = totals ? 0 : secondsNow();
    if (totals) after.proved = secondsNow();
    publishStatus(mount_, after, job);
    if (totals) events_.proved(after, *totals);
  }

  std::nullopt_t skip(const backup::JobStatus& job, const std::string& reason) const {
    if (!scope_.onlyDue)
      events_.warn(job.className + " at " + job.destination + " is skipped: " + reason);
    return std::nullopt;
  }

  std::optional<ProofTotals> prove(const backup::JobStatus& job) const {
    const auto& destination = *policy_.findDestination(job.destination);
    if (destination.isArchived()) return skip(job, "archived data needs a thaw");
    const DestinationNotes notes(work_, destination.name);
    notes.lockForReading(events_.warn);
    const Repository repository(destination, fileSystemOf(policy_), false);
    const auto last = repository.last(job.className);
    if (!last && job.good == 0) return skip(job, "it has no backup yet");
    if (!last) throw Failure(ENOENT, "the backups of this class are gone; run `tfs backup run`");
    const auto scratch =
        work_.find(kProofName) ? work_.open(kProofName) : work_.makePrivate(kProofName);
    return ChainProof(repository, source_, scratch).run(*last);
  }

  const backup::Policy& policy_;
  const BackupScope& scope_;
  const ProofEvents& events_;
  const Mount& mount_;
  const Folder source_, work_;
  int code_ = 0;
};

}  // namespace

int proveBackups(const backup::Policy& policy, const BackupScope& scope,
                 const ProofEvents& events) {
  if (geteuid() != 0) throw Failure(EPERM, "only root can prove backups");
  const Mount mount = mountOfBackupSource(policy);
  // Below that level the time of a proof cannot be stored, so one would always be due.
  if (scope.onlyDue && askCluster(mount, kStatusSummary).featureLevel < kLevelBackups) return 0;
  return ProofRun(policy, scope, events, mount).run();
}

}  // namespace trainfs::tfs
