#include "manager/snapshot_policy.h"

#include <algorithm>
#include <ctime>
#include <map>

#include "admin/output/plain_text.h"
#include "backup_formats/snapshot_schedules.h"
#include "base/server_list.h"

namespace trainfs::manager {
namespace {

constexpr Milliseconds kScheduleTick{250};
constexpr std::chrono::seconds kSchedulesAgeMax{30};
// Each run starts a client, so only a few start together. A long run stops counting.
constexpr size_t kYoungRunsMax = 4;
constexpr std::chrono::seconds kYoungRunAge{10};
// For a run that records nothing: it has crashed, is locked out, or has a better clock.
constexpr uint64_t kRestartPauseSecondsMax = 60;

class SnapshotPolicy final : public Policy {
 public:
  SnapshotPolicy(const ServerDirectory& directory, TfsRuns& runs)
      : directory_(directory), runs_(runs) {}

  const char* name() const override { return "snapshots"; }

  Milliseconds run(PolicyContext& context) override {
    refresh(context);
    if (schedules_.empty()) return kUntilConfigChanges;
    const auto now = Clock::now();
    size_t young = std::ranges::count_if(started_, [&](const auto& entry) {
      return now < entry.second + kYoungRunAge && runs_.isRunning(runName(entry.first));
    });
    for (const auto& schedule : schedules_) {
      if (young >= kYoungRunsMax) break;
      if (!mayStart(schedule, now)) continue;
      runs_.start(runName(schedule.directory), argumentsFor(schedule.directory));
      started_[schedule.directory] = now;
      ++young;
    }
    return kScheduleTick;
  }

 private:
  static std::string runName(InodeId directory) {
    return "snapshots of " + tfs::formatFid(directory);
  }

  // The status that a run records does not change configVersion().
  void refresh(PolicyContext& context) {
    const uint64_t version = context.configVersion();
    if (runs_.reap() || version != configVersion_) staleAt_ = {};
    if (Clock::now() < staleAt_) return;
    schedules_ = backup::schedulesIn(context.cluster().state(kStatusSummary).map.config);
    staleAt_ = Clock::now() + kSchedulesAgeMax;
    configVersion_ = version;
    std::erase_if(started_, [&](const auto& entry) {
      return std::ranges::count(schedules_, entry.first, &backup::SnapshotSchedule::directory) == 0;
    });
    // The one that has waited longest goes first.
    std::ranges::sort(schedules_, {}, [&](const backup::SnapshotSchedule& schedule) {
      const auto last = started_.find(schedule.directory);
      return last == started_.end() ? Clock::time_point::min() : last->second;
    });
  }

  bool mayStart(const backup::SnapshotSchedule& schedule, Clock::time_point now) const {
    const std::chrono::seconds pause(
        std::min((schedule.everySeconds / 10) + 1, kRestartPauseSecondsMax));
    const auto last = started_.find(schedule.directory);
    return schedule.isDue(std::time(nullptr)) && !runs_.isRunning(runName(schedule.directory)) &&
           (last == started_.end() || now >= last->second + pause);
  }

  std::vector<std::string> argumentsFor(InodeId directory) const {
    std::vector<std::string> words = {
        "snapshot", "run", "--due", "--fid=" + tfs::formatFid(directory),
        serverListText(directory_.serversOf(0)) + ":/" + directory_.fsname()};
    if (const auto& keyring = directory_.keyring(); keyring->credential())
      words.push_back("--key=" + keyring->file());
    return words;
  }

  const ServerDirectory& directory_;
  TfsRuns& runs_;
  std::vector<backup::SnapshotSchedule> schedules_;
  uint64_t configVersion_ = 0;
  Clock::time_point staleAt_;
  std::map<InodeId, Clock::time_point> started_;
};

}  // namespace

std::unique_ptr<Policy> makeSnapshotPolicy(const ServerDirectory& directory, TfsRuns& runs) {
  return std::make_unique<SnapshotPolicy>(directory, runs);
}

}  // namespace trainfs::manager
