#include "tfs/admin/ost_drain.h"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "admin/output/counts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/services/drain_client.h"
#include "admin/services/manager_client.h"
#include "backup_formats/policy.h"
#include "backup_formats/status.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/ost_names.h"

namespace trainfs::tfs {
namespace {

using Osts = std::vector<uint32_t>;  // ascending

constexpr std::chrono::milliseconds kPollMin{200}, kPollMax{10'000};
constexpr size_t kWarningsMax = 100;
constexpr int kScanTriesMax = 50;  // while an MDT lacks the latest configuration
constexpr std::chrono::seconds kPurgeStallMax{60};

// What keeps an OST from being removed.
struct Remainder {
  trainfs::OstUse use;
  size_t chains = 0;
  size_t groups = 0;  // of those chains

  bool isEmpty() const { return use.files == 0 && use.pending == 0 && chains == 0; }
  std::string describe() const {
    std::vector<std::string> parts;
    const auto add = [&](uint64_t count, const char* noun, const std::string& more) {
      if (count != 0) parts.push_back(counted(count, noun) + more);
    };
    add(use.files, "file", " (" + formatBytes(use.bytes) + ")");
    add(chains - groups, "replicated chain", "");
    add(groups, "parity group", "");
    add(use.pending, "file", " being deleted, moved or created");
    return parts.empty() ? "nothing" : fmt::format("{}", fmt::join(parts, ", "));
  }
};

Remainder remainderOn(const Osts& osts, const ClusterStatus& status, const DrainCensus& census) {
  const auto isMeant = [&](uint32_t ost) { return std::ranges::binary_search(osts, ost); };
  Remainder left;
  for (const auto& [ost, use] : census.osts) {
    if (!isMeant(ost)) continue;
    left.use.files += use.files;
    left.use.bytes += use.bytes;
    left.use.pending += use.pending;
    left.use.kept += use.kept;
  }
  for (const ChainRow& row : status.chains) {
    if (std::ranges::none_of(row.members, isMeant, &ChainMember::ost)) continue;
    ++left.chains;
    if (row.isGroup()) ++left.groups;
  }
  return left;
}

bool hasCheckpoint(const ClusterStatus& status) {
  return std::ranges::any_of(backup::statusIn(status.config), [](const backup::JobStatus& job) {
    return job.className == backup::kCheckpointClass && job.good != 0;
  });
}

class Drain {
 public:
  Drain(const Mount& mount, const DrainOptions& options) : mount_(mount), options_(options) {}

  // Returns an exit code; 0: the other methods may be called.
  int selectOsts();
  int start();
  int wait();
  int cancel();
  int showStatus();
  int remove();

 private:
  std::string label(uint32_t ost) const { return targetLabel(status_.fsname, "OST", ost); }
  std::string command(const char* verb) const {
    return fmt::format("tfs ost {} {} {}", verb, fmt::join(osts_, " "), shellWord(mount_.source));
  }
  void say(const char* what) const {
    if (options_.json) return;
    for (const uint32_t ost : osts_) std::printf("%s %s\n", label(ost).c_str(), what);
    std::fflush(stdout);
  }
  OstCensus scan(const Osts& osts, bool purgesTrash = false) const;
  OstCensus purgeTrash() const;
  void printStatus(const DrainCensus& census) const;
  void warnOnce(const std::string& text);
  void warnOfObstacles(const Remainder& left, const ManagerReply& manager);
  bool isMoving(const ManagerStatus& manager, DrainCensus& census) const;

  const Mount& mount_;
  const DrainOptions& options_;
  ClusterStatus status_;
  Osts osts_;
  std::set<std::string> warned_;
};

int Drain::selectOsts() {
  status_ = askCluster(mount_);
  if (!status_.error.empty()) return unreachable(kOst.name, mount_, status_);
  if (auto wrong = parseOsts(options_.osts, status_.fsname, osts_); !wrong.empty())
    return usageError(kOst.name, wrong);
  for (const uint32_t ost : osts_)
    if (std::ranges::count(status_.osts, ost, &TargetStatus::index) == 0 &&
        !status_.config.isRemoved(ost))
      return failure(kOst.name, "there is no " + label(ost) + "; 'tfs osts' lists the OSTs",
                     ENOENT);
  for (const auto& node : options_.nodes) {
    const size_t before = osts_.size();
    for (const TargetStatus& ost : status_.osts)
      if (ost.nodeName() == node) osts_.push_back(ost.index);
    if (osts_.size() == before)
      return failure(kOst.name, "node '" + node + "' has no OSTs; 'tfs osts -v' lists the nodes",
                     ENOENT);
  }
  if (osts_.empty()) osts_ = status_.config.draining;
  std::ranges::sort(osts_);
  osts_.erase(std::unique(osts_.begin(), osts_.end()), osts_.end());
  if (status_.featureLevel >= kLevelRelocation) return 0;
  return failure(kOst.name,
                 fmt::format("draining an OST requires feature level {}, but the file system is at "
                             "level {}; run 'tfs upgrade' first",
                             kLevelRelocation, status_.featureLevel),
                 EOPNOTSUPP);
}

OstCensus Drain::scan(const Osts& osts, bool purgesTrash) const {
  Progress progress("thousand records checked");
  return scanAllMdts(mount_, osts, status_.config.version, [&] { progress.look(); }, purgesTrash);
}

// Scans until the purged files are destroyed, or their number has stopped falling.
OstCensus Drain::purgeTrash() const {
  uint64_t fewest = UINT64_MAX;
  for (auto fellAt = std::chrono::steady_clock::now();; std::this_thread::sleep_for(kPollMin)) {
    OstCensus census = scan(osts_, /*purgesTrash=*/true);
    const trainfs::OstUse left = remainderOn(osts_, status_, census.found).use;
    const auto now = std::chrono::steady_clock::now();
    if (left.pending < fewest) fellAt = now;
    fewest = std::min(fewest, left.pending);
    if (census.error || left.pending == 0 || left.files != 0 || now - fellAt > kPurgeStallMax)
      return census;
  }
}

void Drain::printStatus(const DrainCensus& census) const {
  auto all = nlohmann::json::array();
  for (const uint32_t ost : osts_) {
    const Remainder left = remainderOn({ost}, status_, census);
    const char* state = left.isEmpty() ? "drained" : "draining";
    if (!status_.config.isDraining(ost))
      state = status_.config.isRemoved(ost) ? "removed" : "in_use";
    if (!options_.json)
      std::printf("%s: %s; left: %s\n", label(ost).c_str(), state, left.describe().c_str());
    all.push_back({{"fsname", status_.fsname},
                   {"name", label(ost)},
                   {"index", ost},
                   {"state", state},
                   {"files", left.use.files},
                   {"bytes", left.use.bytes},
                   {"chains", left.chains},
                   {"parity_groups", left.groups},
                   {"pending", left.use.pending},
                   {"trash_files", left.use.kept}});
  }
  if (options_.json) printJson(all);
}

int Drain::showStatus() {
  if (osts_.empty()) return std::puts(options_.json ? "[]" : "No OST is being drained."), 0;
  status_ = askCluster(mount_);
  if (!status_.error.empty()) return unreachable(kOst.name, mount_, status_);
  const OstCensus census = scan(osts_);
  if (census.error) return reportError(kOst, census.error);
  printStatus(census.found);
  if (std::ranges::includes(status_.config.draining, osts_))
    warnOfObstacles(remainderOn(osts_, status_, census.found), askManager(mount_));
  return 0;
}

int Drain::start() {
  auto answer = startDrain(mount_, osts_, nullptr);
  if (answer.code == ERANGE) {
    Osts all;
    std::ranges::set_union(osts_, status_.config.draining, std::back_inserter(all));
    OstCensus census = scan(all);
    for (int tries = 1; census.error.code == EAGAIN && tries < kScanTriesMax; ++tries) {
      std::this_thread::sleep_for(kPollMin);
      census = scan(all);
    }
    answer = census.error ? census.error : startDrain(mount_, osts_, &census.found);
  }
  if (answer.code == ENOSPC) answer.message = "the drain has not been started: " + answer.message;
  if (answer.code != 0) return reportError(kOst, answer);
  say("is being drained, and gets no new files.");
  if (!options_.noWait) return wait();
  if (options_.json) return showStatus();
  const ManagerReply manager = askManager(mount_);
  if (!manager.error && manager.status.active.empty())
    warnOnce(std::string("files with one copy cannot move: ") + kNoManager);
  return 0;
}

int Drain::cancel() {
  if (const int error = reportError(kOst, cancelDrain(mount_, osts_)); error != 0) return error;
  say("is not being drained. Data that has been moved stays where it is.");
  return options_.json ? showStatus() : 0;
}

void Drain::warnOnce(const std::string& text) {
  if (warned_.size() >= kWarningsMax || !warned_.insert(text).second) return;
  warning(kOst.name, text);
}

void Drain::warnOfObstacles(const Remainder& left, const ManagerReply& manager) {
  if (left.chains != 0 && !status_.rebuildHeldBack.empty()) warnOnce(status_.rebuildHeldBack);
  if (left.use.files == 0 && left.chains == 0 && left.use.pending != 0 && hasCheckpoint(status_))
    warnOnce(
        "the old objects of moved files stay until the next recovery checkpoint; to make it now, "
        "run: tfs backup run --class metadata");
  if (left.use.files == 0) return;
  if (!manager.error && manager.status.active.empty() && !manager.status.electing)
    warnOnce(std::string("files with one copy cannot move: ") + kNoManager);
  for (const TargetStatus& ost : status_.osts)
    if (!ost.active && std::ranges::binary_search(osts_, ost.index))
      warnOnce(label(ost.index) + " is down, so its files with one copy cannot move");
  for (const uint32_t ost : osts_)
    if (const Activity* activity = manager.status.find(kDrainPolicy, std::to_string(ost)))
      for (const auto& problem : activity->problems) warnOnce(problem);
}

// While the manager has files left, its counts save a scan of all MDTs.
bool Drain::isMoving(const ManagerStatus& manager, DrainCensus& census) const {
  bool moving = false;
  for (const uint32_t ost : osts_) {
    const Activity* activity = manager.find(kDrainPolicy, std::to_string(ost));
    if (activity == nullptr || activity->state != "moving" || activity->filesLeft == 0) continue;
    census.osts[ost] = {.files = activity->filesLeft, .bytes = activity->bytesLeft};
    moving = true;
  }
  return moving;
}

// Outlasts failures of servers. An interruption ends only the wait.
int Drain::wait() {
  using Clock = std::chrono::steady_clock;
  const auto began = Clock::now();
  DrainCensus drained;
  for (Clock::duration pause{};; std::this_thread::sleep_for(pause)) {
    const auto now = Clock::now();
    pause = std::clamp<Clock::duration>((now - began) / 8, kPollMin, kPollMax);
    auto status = askCluster(mount_);
    if (!status.error.empty()) {
      warnOnce("cannot query the MDS, retrying: " + status.error);
      continue;
    }
    status_ = std::move(status);
    for (const uint32_t ost : osts_)
      if (!status_.config.isDraining(ost) && !status_.config.isRemoved(ost))
        return failure(kOst.name, "the drain of " + label(ost) + " has been cancelled", ECANCELED);
    const ManagerReply manager = askManager(mount_);
    OstCensus census;
    if (!isMoving(manager.status, census.found)) census = scan(osts_);
    pause = std::max(pause, Clock::now() - now);
    if (census.error.code == ENOTCONN || census.error.code == EAGAIN) {
      warnOnce(census.error.message + "; retrying");
      continue;
    }
    if (census.error) return reportError(kOst, census.error);
    const Remainder left = remainderOn(osts_, status_, census.found);
    drained = std::move(census.found);
    if (left.isEmpty()) break;
    warnOfObstacles(left, manager);
    showProgress("left: " + left.describe());
  }
  hideProgress();
  say("is drained.");
  if (options_.json) return printStatus(drained), 0;
  if (const uint64_t kept = remainderOn(osts_, status_, drained).use.kept; kept != 0)
    std::printf("The removal will purge %s from the trash.\n", counted(kept, "file").c_str());
  std::printf("To finish, run: %s\n", command("remove").c_str());
  return 0;
}

int Drain::remove() {
  for (const uint32_t ost : osts_)
    if (!status_.config.isDraining(ost) && !status_.config.isRemoved(ost))
      return failure(kOst.name,
                     label(ost) + " has not been drained; first run: " + command("drain"), EBUSY);
  OstCensus census = scan(osts_);
  // The trash loses its files only when nothing else is in the way.
  if (const Remainder left = remainderOn(osts_, status_, census.found);
      !census.error && left.isEmpty() && left.use.kept != 0) {
    warning(kOst.name, "purging " + counted(left.use.kept, "file") +
                           " from the trash, whose only copy is on the drained OSTs");
    census = purgeTrash();
  }
  if (census.error) return reportError(kOst, census.error);
  for (const uint32_t ost : osts_)
    if (const Remainder left = remainderOn({ost}, status_, census.found);
        !left.isEmpty() || left.use.kept != 0)
      return failure(kOst.name,
                     fmt::format("{} still has {}; nothing has been removed; wait with: {}",
                                 label(ost), left.describe(), command("drain")),
                     EBUSY);
  if (const int error = reportError(kOst, removeOsts(mount_, osts_, census)); error != 0)
    return error;
  say("is removed. Stop serving it; its directory can then be deleted.");
  if (!options_.json)
    std::puts("After 'tfs chain force', keep its directory set-aside/ until 'tfs fsck' succeeds.");
  return 0;
}

}  // namespace

int runDrain(const Mount& mount, const DrainOptions& options) {
  Drain drain(mount, options);
  if (const int error = drain.selectOsts(); error != 0) return error;
  if (options.status) return drain.showStatus();
  return options.cancel ? drain.cancel() : drain.start();
}

int runRemove(const Mount& mount, const DrainOptions& options) {
  Drain drain(mount, options);
  const int error = drain.selectOsts();
  return error != 0 ? error : drain.remove();
}

}  // namespace trainfs::tfs
