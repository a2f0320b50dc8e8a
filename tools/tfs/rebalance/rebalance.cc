// tfs rebalance: has trainfs-manager even out the fill of the OSTs, and follows its job.
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "admin/cluster/file_systems.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/reports/rebalance_format.h"
#include "admin/services/manager_client.h"
#include "striping/pools.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr int kExitIncomplete = 1;

// Each poll uses up a reserved port for a minute, so a long job is polled less often.
constexpr std::chrono::milliseconds kRebalancePollInterval{250}, kLongPollInterval{1000};
constexpr std::chrono::seconds kShortJob{15};
// These cover the failover of an MDS, and the takeover from a manager that has hung.
constexpr std::chrono::seconds kElectionWaitMax{15}, kOutageWaitMax{60};

enum class RebalanceAction { kStartAndWait, kStart, kDryRun, kStatus, kCancel };

struct RebalanceRequest {
  RebalanceAction action = RebalanceAction::kStartAndWait;
  uint8_t thresholdPercent = 0;
  std::string pool;
  bool json = false;

  std::string poolOf(const Mount& mount) const {
    const auto prefix = mount.fsname + ".";
    return pool.starts_with(prefix) ? pool.substr(prefix.size()) : pool;
  }
};

void printRebalance(const std::string& text) {
  hideProgress();
  std::fputs(text.c_str(), stdout);
}

int dryRun(const RebalanceRequest& request, const Mount& mount) {
  const auto status = askCluster(mount);
  if (!status.error.empty()) return unreachable(kRebalance.name, mount, status);
  const auto pool = request.poolOf(mount);
  if (!pool.empty() && striping::findPool(status.config.pools, pool) == nullptr)
    return failure(kRebalance.name, "there is no pool '" + pool + "'; see `tfs pool list`", ENOENT);
  std::vector<striping::OstFill> active;
  for (const auto& ost : status.osts)
    if (ost.active) active.push_back(striping::OstFill::of(ost.index, ost));
  auto groups = striping::fillGroups(status.config, active);
  std::erase_if(groups, [&](const auto& group) { return !pool.empty() && group.pool != pool; });
  const auto percent = request.thresholdPercent != 0
                           ? request.thresholdPercent
                           : status.config.valueOf(kRebalanceThreshold, kRebalanceThresholdDefault);
  printRebalance(formatFillGroups(mount.fsname, groups, percent, request.json));
  return 0;
}

int printRebalanceStatus(const RebalanceRequest& request, const Mount& mount) {
  const auto reply = askManager(mount);
  if (reply.error) return reportError(kRebalance, reply.error);
  printRebalance(formatRebalanceStatus(mount.fsname, reply.status, request.json));
  return 0;
}

int cancel(const RebalanceRequest& request, const Mount& mount) {
  auto reply = askManager(mount);
  if (!reply.error) reply.error = cancelRebalance(mount, reply.status.rebalance.id);
  if (reply.error) return reportError(kRebalance, reply.error);
  if (request.json) return printRebalanceStatus(request, mount);
  printRebalance("The rebalance is cancelled. Data that has been moved stays where it is now.\n");
  return 0;
}

int printOutcome(const RebalanceRequest& request, const Mount& mount, const ManagerStatus& status) {
  const auto& job = status.rebalance;
  printRebalance(request.json ? formatRebalanceStatus(mount.fsname, status, true)
                              : "Moved " + formatRebalanceMoves(job) + ".\n");
  std::fflush(stdout);
  if (job.state == RebalanceJob::State::kCancelled)
    return failure(kRebalance.name, "the rebalance was cancelled", ECANCELED);
  if (job.state == RebalanceJob::State::kIncomplete)
    return failure(kRebalance.name,
                   (job.bytesLeft == 0
                        ? ""
                        : "about " + formatBytes(job.bytesLeft) + " would still have to move: ") +
                       job.message + "; see `tfs rebalance --dry-run`",
                   kExitIncomplete);
  if (!request.json)
    printRebalance("Every OST in service is within " + std::to_string(job.thresholdPercent) +
                   " points of its pool's mean fill.\n");
  return 0;
}

int followRebalance(const RebalanceRequest& request, const Mount& mount, uint64_t id) {
  const auto begun = Clock::now();
  for (auto served = begun;;) {
    std::this_thread::sleep_for(Clock::now() < begun + kShortJob ? kRebalancePollInterval
                                                                 : kLongPollInterval);
    const auto reply = askManager(mount);
    const auto& job = reply.status.rebalance;
    if (!reply.error && job.id != id) {
      hideProgress();
      return failure(kRebalance.name,
                     "the job has ended, and another one has started; see --status", ESRCH);
    }
    if (!reply.error && !job.isRunning()) return printOutcome(request, mount, reply.status);
    if (!reply.status.active.empty()) {
      served = Clock::now();
      showProgress(formatRebalanceProgress(job));
    } else if (Clock::now() < served + kOutageWaitMax) {
      showProgress(reply.error ? "waiting for the MDS" : "waiting for a trainfs-manager");
    } else {
      hideProgress();
      return failure(kRebalance.name,
                     (reply.error ? reply.error.message : kNoManager) +
                         "; the job is stored and will continue",
                     reply.error ? reply.error.code : ESRCH);
    }
  }
}

void warnOfDownOsts(const Mount& mount) {
  const auto status = askCluster(mount, kStatusOsts);
  for (const auto& ost : status.osts)
    if (!ost.active && !isLost(status, ost))
      warning(kRebalance.name,
              targetLabel(mount.fsname, "OST", ost.index) + " is down and is left out");
}

int start(const RebalanceRequest& request, const Mount& mount) {
  ManagerReply reply;
  for (const auto deadline = Clock::now() + kElectionWaitMax;;) {
    reply = startRebalance(mount, request.poolOf(mount), request.thresholdPercent);
    if (reply.error.code != EAGAIN || Clock::now() >= deadline) break;
    std::this_thread::sleep_for(kRebalancePollInterval);
  }
  if (reply.error.code == ESRCH) reply.error.message = kNoManager;
  if (reply.error) return reportError(kRebalance, reply.error);
  warnOfDownOsts(mount);
  if (request.action != RebalanceAction::kStart)
    return followRebalance(request, mount, reply.status.rebalance.id);
  if (request.json) return printRebalanceStatus(request, mount);
  printRebalance("The rebalance has started. To follow it, run: tfs rebalance --status\n");
  return 0;
}

OptionTable rebalanceOptions(RebalanceRequest& request) {
  const auto takePool = [&request](const char* name) {
    request.pool = name;
    return request.pool.empty() ? "--pool needs the name of a pool" : "";
  };
  const auto takeThreshold = [&request](const std::string& text) -> std::string {
    const auto percent = ValueRange{kRebalanceThreshold.least, kRebalanceThreshold.most}.parse(
        text.ends_with('%') ? text.substr(0, text.size() - 1) : text);
    if (!percent)
      return "--threshold must be a whole percentage from 1 to 100, not '" + printable(text) + "'";
    request.thresholdPercent = *percent;
    return {};
  };
  const auto selects = [&request](RebalanceAction action) {
    return [&request, action](const char* /*value*/) {
      const auto before = std::exchange(request.action, action);
      const bool conflicts = before != RebalanceAction::kStartAndWait && before != action;
      return conflicts ? "--dry-run, --no-wait, --status and --cancel exclude each other" : "";
    };
  };
  return {{"threshold", 't', takeThreshold},
          {"pool", 'p', takePool},
          {"dry-run", 'n', selects(RebalanceAction::kDryRun), no_argument},
          {"no-wait", 0, selects(RebalanceAction::kStart), no_argument},
          {"status", 0, selects(RebalanceAction::kStatus), no_argument},
          {"cancel", 0, selects(RebalanceAction::kCancel), no_argument},
          {"json", 0, request.json}};
}

int runRebalance(int argc, char** argv) {
  RebalanceRequest request;
  auto [exitStatus, words] = readCommandLine(kRebalance, argc, argv, rebalanceOptions(request));
  if (exitStatus) return *exitStatus;
  if ((request.action == RebalanceAction::kStatus || request.action == RebalanceAction::kCancel) &&
      (request.thresholdPercent != 0 || !request.pool.empty()))
    return usageError(kRebalance.name, "--status and --cancel take no --threshold or --pool");
  return withOneSource(kRebalance.name, words, [&](const Mount& mount) {
    if (request.action == RebalanceAction::kDryRun) return dryRun(request, mount);
    if (request.action == RebalanceAction::kStatus) return printRebalanceStatus(request, mount);
    return request.action == RebalanceAction::kCancel ? cancel(request, mount)
                                                      : start(request, mount);
  });
}

constexpr const char* kRebalanceHelp =
    R"(Usage: tfs rebalance [--threshold PERCENT] [--pool POOL] [--dry-run|--no-wait] [PATH|SOURCE]
       tfs rebalance --status|--cancel [PATH|SOURCE]
Moves data from full OSTs to empty ones until every OST is within the threshold of its pool's mean
fill. Files stay in use. trainfs-manager does the work, and continues if this command is
interrupted. Everything but --dry-run requires root.

PATH is any path on the file system. SOURCE is a mount source, HOST[,HOST...]:/FSNAME. Both are
optional if exactly one trainfs file system is mounted.

  -t, --threshold PERCENT  how many percentage points an OST may differ from the mean, 1 to 100
                           (default: the parameter rebalance-threshold, or 10)
  -p, --pool POOL          rebalance only this pool (default: each pool, and the OSTs in no pool)
  -n, --dry-run            show each OST's fill and the least that would move; move nothing
      --no-wait            start the job and return
      --status             show the managers, and the running or the last job
      --cancel             stop the running job
      --json               print JSON

The parameter move-rate limits the speed, and auto-rebalance starts jobs automatically; see
'tfs set_param --help'.

Examples:
  tfs rebalance --dry-run /mnt/trainfs
  tfs rebalance --threshold 5 --pool hdd /mnt/trainfs
)";

}  // namespace

const Command kRebalance = {"rebalance", "even out the fill of the OSTs", kRebalanceHelp,
                            runRebalance};

}  // namespace trainfs::tfs
