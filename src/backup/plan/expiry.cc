#include "backup/plan/expiry.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <ranges>
#include <utility>

namespace trainfs::backup {
namespace {

constexpr int64_t kExpiryDaySeconds = 86400, kExpiryWeekSeconds = 7 * kExpiryDaySeconds;

// The backups of one class and one owner, oldest first.
using BackupSeries = std::vector<const StoredBackup*>;

class ExpiryPlanner {
 public:
  ExpiryPlanner(const std::vector<StoredBackup>& backups, const ExpiryFacts& facts)
      : backups_(backups), facts_(facts) {
    for (const auto& backup : backups) {
      if (backup.form != BackupForm::kDelta || whole_.contains(backup.previous))
        whole_.insert(backup.id);
      const bool isOwn = !facts.fileSystem.empty() && (backup.fileSystem == facts.fileSystem ||
                                                       facts.adopted.contains(backup.id));
      if (!isOwn) plan_.foreign.insert(backup.id);
      series_[{backup.className, isOwn ? std::nullopt : std::optional(backup.fileSystem)}]
          .push_back(&backup);
    }
  }

  ExpiryPlan plan(const std::vector<BackupClass>& classes) {
    for (const auto& [key, series] : series_) {
      const auto& [className, foreignOwner] = key;
      if (className.empty()) {
        if (!foreignOwner) ageSteps(series);
        continue;
      }
      findHolds(series);
      const auto of = std::ranges::find(classes, className, &BackupClass::name);
      if (!foreignOwner && of != classes.end()) age(series, *of);
    }
    keepChains();
    for (const auto& backup : backups_)
      if (old_.contains(backup.id)) plan_.expired.push_back(backup.id);
    return std::move(plan_);
  }

 private:
  bool isGood(const StoredBackup& backup) const {
    return !backup.isPartial && whole_.contains(backup.id);
  }

  bool isSuspicious(const StoredBackup& before, const StoredBackup& after) const {
    const bool isSameLoss = !after.beforeLoss.empty() && after.beforeLoss == before.beforeLoss;
    return (isGood(before) && !isGood(after)) ||
           (whole_.contains(before.id) && !isSameLoss && hasFarFewerFiles(before, after));
  }

  // A hold shows in the backup that has caused it, and in the tags of later ones. The last of these
  // witnesses stays, so that the hold needs no state outside the repository.
  void findHolds(const BackupSeries& series) {
    std::map<std::string, std::string> witnesses;
    for (size_t i = 0; i < series.size(); ++i) {
      const auto& id = series[i]->id;
      if (facts_.beforeJump.contains(id)) witnesses[id] = id;
      if (i > 0 && isSuspicious(*series[i - 1], *series[i])) witnesses[series[i - 1]->id] = id;
      if (whole_.contains(series[i]->beforeLoss)) witnesses[series[i]->beforeLoss] = id;
      for (const auto& held : series[i]->holds) witnesses[held] = id;
    }
    for (const auto* backup : series) {
      const auto witness = witnesses.find(backup->id);
      if (witness == witnesses.end()) continue;
      everHeld_.insert(backup->id);
      if (facts_.released.contains(backup->id)) continue;
      plan_.held.insert(backup->id);
      needed_.insert({backup->id, witness->second});
    }
  }

  // When a run last found each backup unchanged, by its ID.
  std::map<std::string, int64_t> confirmationsOf(const BackupSeries& series) const {
    std::map<std::string, int64_t> confirmed;
    for (const auto* backup : series) confirmed[backup->replaced] = backup->replacedSeconds;
    const auto& newest = *series.back();
    const auto job = std::ranges::find(facts_.jobs, newest.className, &JobStatus::className);
    if (job != facts_.jobs.end() && newest.fileSystem == facts_.fileSystem)
      confirmed[newest.id] = std::min(static_cast<int64_t>(job->good), facts_.now);
    return confirmed;
  }

  // A backup ages from when it was last current. A time without runs counts for at most one gap,
  // so a jump of the clock ages no backup by more.
  void age(const BackupSeries& series, const BackupClass& of) {
    const int64_t gap = countedGapSeconds(of);
    auto confirmed = confirmationsOf(series);
    int64_t later = facts_.now;
    int64_t ageSeconds = 0;
    bool hasOwn = false;
    for (const auto* backup : std::views::reverse(series)) {
      const int64_t until = std::max(backup->seconds, confirmed[backup->id]);
      ageSeconds += std::clamp<int64_t>(later - until, 0, gap);
      // The next run builds on the last backup that this file system has made.
      const bool isLastOwn =
          backup->fileSystem == facts_.fileSystem && !std::exchange(hasOwn, true);
      if (backup != series.back() && !isLastOwn && !needed_.contains(backup->id) &&
          std::cmp_greater_equal(ageSeconds, of.keepSeconds))
        old_.insert(backup->id);
      const int64_t current = until - backup->seconds;
      ageSeconds += everHeld_.contains(backup->id) ? std::min(current, gap) : current;
      later = backup->seconds;
    }
  }

  void ageSteps(const BackupSeries& steps) {
    for (const auto* step : steps)
      if (std::abs(facts_.now - step->seconds) > kExpiryWeekSeconds) old_.insert(step->id);
  }

  void keepChains() {
    std::map<std::string, const StoredBackup*> byId;
    for (const auto& backup : backups_) byId[backup.id] = &backup;
    for (const auto& backup : backups_) {
      if (old_.contains(backup.id)) continue;
      const auto* link = &backup;
      while (old_.erase(link->previous) != 0) link = byId.at(link->previous);
    }
  }

  const std::vector<StoredBackup>& backups_;
  const ExpiryFacts& facts_;
  // By class, and by the owner if that is foreign.
  std::map<std::pair<std::string, std::optional<std::string>>, BackupSeries> series_;
  std::set<std::string> whole_;  // all of their chain exists
  std::set<std::string> everHeld_, needed_, old_;
  ExpiryPlan plan_;
};

}  // namespace

ExpiryPlan planExpiry(const std::vector<StoredBackup>& backups,
                      const std::vector<BackupClass>& classes, const ExpiryFacts& facts) {
  return ExpiryPlanner(backups, facts).plan(classes);
}

// Release 0.2.0 gives a backup and the status `good` the same time.
std::set<std::string> ownUntagged(const std::vector<StoredBackup>& backups,
                                  const std::vector<JobStatus>& jobs) {
  std::set<std::string> own;
  std::set<std::string> ownClasses;
  for (const auto& backup : std::views::reverse(backups)) {
    if (!backup.fileSystem.empty()) continue;
    const auto job = std::ranges::find(jobs, backup.className, &JobStatus::className);
    if (job != jobs.end() && std::cmp_equal(job->good, backup.seconds))
      ownClasses.insert({backup.className, ""});
    if (ownClasses.contains(backup.className)) own.insert(backup.id);
  }
  return own;
}

bool hasFarFewerFiles(const StoredBackup& before, const StoredBackup& after) {
  constexpr uint64_t kLostFilesLeast = 5;
  const bool isOtherFileSystem = before.fileSystem != after.fileSystem;
  // An older checkpoint does not bring removed files back, but it may be all that is left of a
  // file system. One without a UUID is usually this file system's, of about the same size.
  if (before.className == kCheckpointClass)
    return isOtherFileSystem && after.bytes < before.bytes / 2;
  if (after.treeFiles >= before.treeFiles) return false;
  const uint64_t lost = before.treeFiles - after.treeFiles;
  return lost > after.treeFiles &&
         (lost >= kLostFilesLeast || after.treeFiles == 0 || isOtherFileSystem);
}

void markLoss(const std::vector<StoredBackup>& backups, StoredBackup& made) {
  BackupSeries series;
  for (const auto& each : backups)
    if (each.className == made.className && each.fileSystem == made.fileSystem)
      series.push_back(&each);
  if (series.empty() || made.treeFiles >= series.back()->treeFiles) return;
  const auto isRecent = [&](int64_t seconds) {
    return std::abs(made.seconds - seconds) <= kExpiryDaySeconds;
  };
  const auto& last = *series.back();
  if (!last.beforeLoss.empty() && isRecent(last.lossSeconds)) {
    made.beforeLoss = last.beforeLoss;
    made.lossSeconds = last.lossSeconds;
    return;
  }
  size_t start = series.size() - 1;
  for (; start > 0; --start) {
    const auto& before = *series[start - 1];
    const auto& after = *series[start];
    // The last backup may have met a removal halfway, however long ago that was. The backups that
    // followed a held one may have expired.
    if (after.treeFiles >= before.treeFiles || !after.beforeLoss.empty() ||
        (&after != &last && !isRecent(after.seconds)) ||
        std::ranges::count(after.holds, before.id) != 0)
      break;
  }
  if (!hasFarFewerFiles(*series[start], made)) return;
  made.beforeLoss = series[start]->id;
  made.lossSeconds = made.seconds;
}

bool isClockJump(const BackupClass& of, int64_t lastRun, int64_t now) {
  constexpr int64_t kBackwardSecondsMax = 60;
  const auto kept = std::clamp<uint64_t>(of.keepSeconds, kExpiryDaySeconds, kExpiryWeekSeconds);
  return lastRun - now > kBackwardSecondsMax ||
         now - lastRun > std::max(countedGapSeconds(of), static_cast<int64_t>(kept));
}

int64_t expiryPatienceSeconds(const BackupClass& of, int64_t delaySeconds) {
  constexpr uint64_t kPatienceSecondsMax = kExpiryDaySeconds / 4;
  if (delaySeconds < kExpiryDelaySecondsMax) return 0;
  return static_cast<int64_t>(std::clamp<uint64_t>(of.everySeconds, 1, kPatienceSecondsMax));
}

}  // namespace trainfs::backup
