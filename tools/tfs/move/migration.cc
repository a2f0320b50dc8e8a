#include "tfs/move/migration.h"

#include <sys/statvfs.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <list>
#include <set>
#include <thread>
#include <utility>

#include "admin/cluster/chains.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "striping/layout_text.h"
#include "striping/pools.h"
#include "tfs/access/parity_groups.h"
#include "tfs/move/file_plan.h"
#include "tfs/move/file_set.h"
#include "tfs/move/migration_report.h"
#include "tfs/move/space_need.h"
#include "tiering/parity_rule.h"
#include "tree/layout_xattr.h"
#include "tree/mount_job.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kFirstProgress{500}, kProgressInterval{200};
constexpr std::chrono::milliseconds kBusyMountDelay{50}, kNoSpaceDelay{1000};
// By then the MDS has a new report of each OST's free space.
constexpr std::chrono::milliseconds kSpaceReportDelay{2500};
// How long after a move its old objects may still count as used space.
constexpr std::chrono::seconds kSpaceReturnMax{10};
constexpr std::chrono::seconds kCancelWaitMax{5};
// How often a file starts again because its layout has changed, or an OST has become full.
constexpr int kSetbacksMax = 3;

volatile std::sig_atomic_t caughtSignal = 0;

// A second signal ends the process at once. The mount then cancels the moves by itself.
void catchSignals() {
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    struct sigaction action{};
    if (sigaction(number, nullptr, &action) != 0 || action.sa_handler == SIG_IGN) continue;
    action.sa_handler = [](int caught) { caughtSignal = caught; };
    action.sa_flags = SA_RESETHAND | SA_RESTART;
    sigaction(number, &action, nullptr);
  }
}

FileExtent extentOf(const struct stat& status) {
  return {static_cast<uint64_t>(status.st_size), static_cast<uint64_t>(status.st_blocks) * 512};
}

std::string checkNamedOsts(const Component& component, const ClusterStatus& status) {
  auto named = component.ostList;
  if (component.stripeOffset != kAnyOst) named.push_back(component.stripeOffset);
  for (const uint32_t index : named) {
    const TargetStatus* ost = findOst(status, index);
    if (ost == nullptr || !takesObjects(status, *ost, {}))
      return "OST " + std::to_string(index) +
             (ost == nullptr ? " does not exist" : " is down, lost or draining") +
             "; see 'tfs osts'";
  }
  return {};
}

// What is wrong with the change for every file.
std::string checkChange(const LayoutChange& change, const ClusterStatus& status) {
  const auto hasOst = [&](std::string TargetStatus::* field, const std::string& name) {
    return name.empty() || std::ranges::count(status.osts, name, field) != 0;
  };
  if (!hasOst(&TargetStatus::node, change.node))
    return "node '" + change.node + "' has no OST; see 'tfs osts -v'";
  if (!hasOst(&TargetStatus::rack, change.rack))
    return "rack '" + change.rack + "' has no OST; see 'tfs osts -v'";
  for (const Component& component : change.layout.components)
    if (auto wrong = checkNamedOsts(component, status); !wrong.empty()) return wrong;
  const auto wrong = striping::checkPools(change.layout, status.config.pools);
  return wrong.empty() ? checkCopies(status, change.layout) : wrong;
}

client::MoveJobKind jobKindOf(const Migration& migration, bool encodes) {
  using enum client::MoveJobKind;
  if (encodes) return migration.dryRun ? kEncodeDryRun : kEncode;
  if (migration.dryRun) return kDryRun;
  return migration.block ? kBlockingMove : kMove;
}

std::string whyNotEncoded(const JobState& state, bool hasMovedOthers) {
  if (state.error == EMLINK)
    return "it shares its data with snapshots or clones, so only root can encode it";
  if (state.error == ETXTBSY) return "it is open for writing; encode it once it is closed";
  if (state.error != ENOSPC || !hasMovedOthers) return state.message;
  return (state.message.empty() ? "not enough space" : state.message) +
         "; if recovery checkpoints are on, they keep the replaced copies until the next one, so "
         "run the command again after that";
}

class Migrator {
 public:
  explicit Migrator(const Migration& migration)
      : migration_(migration), failures_(migration.command) {
    totals_.dryRun = migration.dryRun;
    totals_.encodes = static_cast<bool>(migration.change.parity.value_or(ParityCode{}));
  }

  int run() {
    auto sets = FileSet::of(migration_.paths, failures_);
    const bool admitted = std::ranges::all_of(sets, [this](FileSet& set) { return admit(set); });
    if (!admitted || sets.empty()) {
      if (migration_.json) report();
      return failures_.firstError();
    }
    catchSignals();
    startedAt_ = Clock::now();
    nextProgress_ = startedAt_ + kFirstProgress;
    for (FileSet& set : sets) {
      set.walk([&](const FoundFile& file) { add(set, file); }, &failures_);
      waitUntilFewerThan(1);
    }
    report();
    return failures_.firstError();
  }

 private:
  struct Task {
    FileSet& set;
    std::string path;
    Descriptor file;
    ino_t inode;
    FileExtent extent;
    bool isNamed;
    bool isRunning = false;
    Clock::time_point since = {};  // when it started; if it is not running, when it may start
    uint64_t plannedBytes = 0, bytes = 0;
    int setbacks = 0;
    bool encodes = false;
    int64_t savedBytes = 0;
  };

  // What the first walk finds out about one file system.
  struct Needs {
    SpaceNeed space;
    std::set<std::pair<std::string, ParityCode>> codes = {};  // with their pools
  };

  FilePlan planOf(const Layout& present, FileExtent extent, FileSet& set) const {
    set.refreshFor(present);
    return planFor(present, extent.sizeBytes, migration_.change, migration_.force, set.status());
  }

  // Refuses what cannot succeed before anything moves, and adds up the work.
  bool admit(FileSet& set) {
    const auto refuse = [&](int error, const std::string& why) {
      failures_.add(set.paths().size() == 1 ? set.paths().front() : set.mount().point, error, why);
      return false;
    };
    if (set.status().featureLevel < kLevelRelocation)
      return refuse(EOPNOTSUPP, "moving data needs feature level " +
                                    std::to_string(kLevelRelocation) + "; run 'tfs upgrade' first");
    struct statvfs mount{};
    if (statvfs(set.paths().front().c_str(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0)
      return refuse(EROFS, {});
    if (const auto wrong = checkChange(migration_.change, set.status()); !wrong.empty())
      return refuse(EINVAL, wrong);
    Needs needs{.space = SpaceNeed(migration_.change, set.status())};
    set.walk([&](const FoundFile& file) { survey(set, file, needs); }, nullptr);
    for (const auto& [pool, code] : needs.codes)
      if (const auto refusal = checkCodeInPool(set.status(), code, pool))
        return refuse(refusal.code, refusal.message + "; nothing was moved");
    const SpaceNeed& need = needs.space;
    spareBytes_ = std::min(spareBytes_, need.spareBytes());
    const auto shortage = need.shortage();
    return shortage.empty() || refuse(ENOSPC, shortage + "; nothing was moved");
  }

  // Errors are left for the second walk to report.
  void survey(FileSet& set, const FoundFile& file, Needs& needs) {
    const auto present = readLayout(file.reachable, file.isNamed);
    if (!present || present->released) return;
    const auto plan = planOf(*present, extentOf(file.status), set);
    if (!plan.hasWork()) return;
    const ParityCode code =
        plan.kind == FilePlan::Kind::kEncode ? plan.target.parity : ParityCode{};
    if (code) needs.codes.emplace(plan.pool(), code);
    needs.space.add(*present, plan.target, extentOf(file.status), code);
    ++totals_.plannedFiles;
    totals_.plannedBytes += bytesToCopy(*present, extentOf(file.status));
  }

  void add(FileSet& set, const FoundFile& found) {
    // The trees of a command line may overlap.
    if (std::ranges::count(tasks_, found.status.st_ino, &Task::inode) != 0) return;
    waitUntilFewerThan(migration_.filesAtOnce);
    auto file = found.open();
    if (!file) {
      if (found.isNamed || file.error() != Errno(ENOENT))
        failures_.add(found.path, file.error().code());
      return;
    }
    tasks_.push_back({set, found.path, *std::move(file), found.status.st_ino,
                      extentOf(found.status), found.isNamed});
    if (advance(tasks_.back())) tasks_.pop_back();
  }

  void waitUntilFewerThan(size_t limit) {
    for (;;) {
      if (caughtSignal != 0) endBySignal();
      showBar();
      if (tasks_.size() < limit) return;
      auto age = Clock::duration::max();
      for (const Task& task : tasks_)
        if (task.isRunning) age = std::min(age, Clock::now() - task.since);
      std::this_thread::sleep_for(pollInterval(age));
      for (auto task = tasks_.begin(); task != tasks_.end();)
        task = advance(*task) ? tasks_.erase(task) : std::next(task);
    }
  }

  // True once the task is over.
  bool advance(Task& task) {
    if (!task.isRunning) return Clock::now() >= task.since && fitsBesideOthers(task) && start(task);
    const auto state = jobState(task.file);
    task.bytes = std::max(task.bytes, state.bytes);
    return state.finished && conclude(task, state);
  }

  // The check of the space holds for one move at a time. Further ones must fit into the rest.
  bool fitsBesideOthers(const Task& task) const {
    uint64_t running = 0;
    for (const Task& other : tasks_)
      if (other.isRunning) running += other.plannedBytes;
    return running == 0 || running + task.extent.usedBytes <= spareBytes_ / kCopiesMax;
  }

  bool start(Task& task) {
    const auto fail = [&](int error, const std::string& why) {
      failures_.add(task.path, error, why);
      return true;
    };
    const auto present = layoutOf(task.file);
    if (!present) return fail(present.error().code(), layoutError(present.error().code()));
    if (present->released && task.isNamed)
      return fail(ENODATA, "it is released, so it has no data here; see 'tfs bucket load'");
    if (present->released) {
      ++totals_.releasedFiles;
      return true;
    }
    const auto plan = planOf(*present, task.extent, task.set);
    if (!plan.error.empty()) return fail(EINVAL, plan.error);
    if (!plan.hasWork()) {
      ++(plan.kind == FilePlan::Kind::kTooSmall ? totals_.smallFiles : totals_.skippedFiles);
      return true;
    }
    task.encodes = plan.kind == FilePlan::Kind::kEncode;
    task.savedBytes = task.encodes && !present->isEncoded()
                          ? tiering::bytesSavedBy(plan.target.parity, *present,
                                                  task.extent.sizeBytes, task.extent.usedBytes)
                          : 0;
    client::MoveJobRequest request{.kind = jobKindOf(migration_, task.encodes),
                                   .generation = present->generation,
                                   .bytesPerSecond = migration_.bytesPerSecond,
                                   .rateGroup = ownRateGroup()};
    if (!request.layout.assign(striping::formatLayout(plan.target)) ||
        !request.node.assign(migration_.change.node) ||
        !request.rack.assign(migration_.change.rack))
      return fail(E2BIG, "the new layout is too long; name fewer OSTs");
    task.plannedBytes = bytesToCopy(*present, task.extent);
    task.since = Clock::now();
    const auto state = startJob(task.file, request);
    if (state.error == EAGAIN) return retry(task, kBusyMountDelay);
    task.isRunning = true;
    return state.finished && conclude(task, state);
  }

  bool conclude(Task& task, const JobState& state) {
    task.isRunning = false;
    // ENODATA: it has just been released.
    if ((state.error == ESTALE || state.error == ENODATA) && ++task.setbacks <= kSetbacksMax)
      return retry(task, {});
    if (state.error == ENOSPC && task.bytes == 0 && isSpaceComing())
      return retry(task, kNoSpaceDelay);
    // Others have filled a new OST since its last report. The partial copy is about to be
    // destroyed.
    if (state.error == ENOSPC && task.bytes != 0 && ++task.setbacks <= kSetbacksMax) {
      spaceReturnsUntil_ = Clock::now() + kSpaceReturnMax;
      return retry(task, kSpaceReportDelay);
    }
    doneBytes_ += task.plannedBytes;
    if (task.encodes && (state.error == EALREADY || state.error == EDOM)) {
      ++(state.error == EDOM ? totals_.smallFiles : totals_.skippedFiles);
      return true;
    }
    if (state.error != 0) {
      failures_.add(task.path, state.error,
                    task.encodes ? whyNotEncoded(state, totals_.movedFiles != 0) : state.message);
      // No further file can succeed without the mount.
      if (state.error == ESHUTDOWN || state.error == ENOTCONN || state.error == ECONNABORTED) {
        report();
        std::exit(failures_.firstError());
      }
      return true;
    }
    const uint64_t bytes = migration_.dryRun ? task.plannedBytes : task.bytes;
    ++totals_.movedFiles;
    totals_.encodedFiles += task.encodes ? 1 : 0;
    totals_.savedBytes += task.savedBytes;
    totals_.copiedBytes += bytes;
    if (!migration_.dryRun) spaceReturnsUntil_ = Clock::now() + kSpaceReturnMax;
    if ((migration_.verbose || migration_.dryRun) && !migration_.json && !migration_.quiet) {
      hideProgress();
      std::printf("%s: %s\n", printable(task.path).c_str(), formatBytes(bytes).c_str());
    }
    return true;
  }

  static bool retry(Task& task, Clock::duration delay) {
    task.since = Clock::now() + delay;
    task.bytes = 0;
    return false;
  }

  // The old objects of other files are about to be destroyed.
  bool isSpaceComing() const {
    return Clock::now() < spaceReturnsUntil_ ||
           std::ranges::any_of(
               tasks_, [&](const Task& task) { return task.isRunning && task.bytes != 0; });
  }

  // Waits for the cancelled moves, so that the same command can resume at once.
  [[noreturn]] void endBySignal() {
    for (const Task& task : tasks_) cancelJob(task.file);
    const auto cancelledAt = Clock::now();
    for (Task& task : tasks_)
      while (task.isRunning && Clock::now() < cancelledAt + kCancelWaitMax) {
        const auto state = jobState(task.file);
        task.bytes = state.bytes;
        if (state.finished && state.error == 0) conclude(task, state);
        if (state.finished) break;
        std::this_thread::sleep_for(pollInterval(Clock::now() - cancelledAt));
      }
    totals_.interrupted = true;
    report();
    std::fflush(stdout);
    std::raise(caughtSignal);
    std::exit(EINTR);
  }

  void updateTotals() {
    totals_.failures = failures_.count();
    totals_.seconds = std::chrono::duration<double>(Clock::now() - startedAt_).count();
  }

  void showBar() {
    if (migration_.quiet || Clock::now() < nextProgress_) return;
    nextProgress_ = Clock::now() + kProgressInterval;
    uint64_t bytes = doneBytes_;
    for (const Task& task : tasks_) bytes += std::min(task.bytes, task.plannedBytes);
    updateTotals();
    showProgress(progressBar(totals_, bytes));
  }

  void report() {
    hideProgress();
    updateTotals();
    if (migration_.json)
      std::puts(summaryJson(totals_).c_str());
    else if (!migration_.quiet)
      std::puts(summaryText(totals_).c_str());
  }

  const Migration& migration_;
  Failures failures_;
  MigrationTotals totals_;
  std::list<Task> tasks_;  // at most filesAtOnce
  uint64_t doneBytes_ = 0, spareBytes_ = UINT64_MAX;
  Clock::time_point startedAt_ = Clock::now();
  Clock::time_point nextProgress_, spaceReturnsUntil_;
};

}  // namespace

int runMigration(const Migration& migration) {
  return Migrator(migration).run();
}

}  // namespace trainfs::tfs
