// tfs rebalance: has trainfs-manager even out the fill of the OSTs, and follows its job.
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <string>
#include <thread>
#include <vector>

#include "admin/cluster/file_systems.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "striping/pools.h"
#include "tfs/cli/command.h"
#include "admin/services/manager_client.h"
#include "admin/reports/rebalance_format.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr const char* kName = "rebalance";
constexpr int kExitIncomplete = 1;

// Each poll uses up a reserved port for a minute, so a long job is polled less often.
constexpr std::chrono::milliseconds kPollInterval{250}, kLongPollInterval{1000};
constexpr std::chrono::seconds kShortJob{15};
// These cover the failover of an MDS, and the takeover from a manager that has hung.
constexpr std::chrono::seconds kElectionWaitMax{15}, kOutageWaitMax{60};

enum : int { kLongStatus = 512, kLongCancel, kLongNoWait };
constexpr option kLongOptions[] = {{"threshold", required_argument, nullptr, 't'},
                                   {"pool", required_argument, nullptr, 'p'},
                                   {"dry-run", no_argument, nullptr, 'n'},
                                   {"no-wait", no_argument, nullptr, kLongNoWait},
                                   {"status", no_argument, nullptr, kLongStatus},
                                   {"cancel", no_argument, nullptr, kLongCancel},
                                   {"json", no_argument, nullptr, kLongJson},
                                   {"help", no_argument, nullptr, kLongHelp},
                                   {nullptr, 0, nullptr, 0}};

struct RebalanceRequest {
  int action = 0;  // the option that says what to do; 0: start a job and wait for it
  uint8_t thresholdPercent = 0;
  std::string pool;
  bool json = false;

  std::string poolOf(const Mount& mount) const {
    const auto prefix = mount.fsname + ".";
    return pool.starts_with(prefix) ? pool.substr(prefix.size()) : pool;
  }
};

void print(const std::string& text) {
  hideProgress();
  std::fputs(text.c_str(), stdout);
}

int dryRun(const RebalanceRequest& request, const Mount& mount) {
  const auto status = askCluster(mount);
  if (!status.error.empty()) return unreachable(kName, mount, status);
  const auto pool = request.poolOf(mount);
  if (!pool.empty() && striping::findPool(status.config.pools, pool) == nullptr)
    return failure(kName, "there is no pool '" + printable(pool) + "'; see `tfs pool list`",
                   ENOENT);
  std::vector<striping::OstFill> active;
  for (const auto& ost : status.osts)
    if (ost.active) active.push_back(striping::OstFill::of(ost.index, ost));
  auto groups = striping::fillGroups(status.config, active);
  std::erase_if(groups, [&](const auto& group) { return !pool.empty() && group.pool != pool; });
  const auto percent = request.thresholdPercent != 0
                           ? request.thresholdPercent
                           : status.config.valueOf(kRebalanceThreshold, kRebalanceThresholdDefault);
  print(formatFillGroups(mount.fsname, groups, percent, request.json));
  return 0;
}

int printStatus(const RebalanceRequest& request, const Mount& mount) {
  const auto reply = askManager(mount);
  if (reply.error != 0) return failure(kName, reply.message, reply.error);
  print(formatRebalanceStatus(mount.fsname, reply.status, request.json));
  return 0;
}

int cancel(const RebalanceRequest& request, const Mount& mount) {
  auto reply = askManager(mount);
  if (reply.error == 0) reply = cancelRebalance(mount, reply.status.rebalance.id);
  if (reply.error != 0) return failure(kName, reply.message, reply.error);
  if (request.json) return printStatus(request, mount);
  print("The rebalance is cancelled. Data that has been moved stays where it is now.\n");
  return 0;
}

int printOutcome(const RebalanceRequest& request, const Mount& mount, const ManagerStatus& status) {
  const auto& job = status.rebalance;
  print(request.json ? formatRebalanceStatus(mount.fsname, status, true)
                     : "Moved " + formatRebalanceMoves(job) + ".\n");
  std::fflush(stdout);
  if (job.state == RebalanceJob::State::kCancelled)
    return failure(kName, "the rebalance was cancelled", ECANCELED);
  if (job.state == RebalanceJob::State::kIncomplete)
    return failure(kName,
                   "about " + formatBytes(job.bytesLeft) + " would still have to move: " +
                       printable(job.message) + "; see `tfs rebalance --dry-run`",
                   kExitIncomplete);
  if (!request.json)
    print("Every OST in service is within " + std::to_string(job.thresholdPercent) +
          " points of its pool's mean fill.\n");
  return 0;
}

int follow(const RebalanceRequest& request, const Mount& mount, uint64_t id) {
  const auto begun = Clock::now();
  for (auto served = begun;;) {
    std::this_thread::sleep_for(Clock::now() < begun + kShortJob ? kPollInterval
                                                                 : kLongPollInterval);
    const auto reply = askManager(mount);
    const auto& job = reply.status.rebalance;
    if (reply.error == 0 && job.id != id) {
      hideProgress();
      return failure(kName, "the job has ended, and another one has started; see --status", ESRCH);
    }
    if (reply.error == 0 && !job.isRunning()) return printOutcome(request, mount, reply.status);
    if (!reply.status.active.empty()) {
      served = Clock::now();
      showProgress(formatRebalanceProgress(job));
    } else if (Clock::now() < served + kOutageWaitMax) {
      showProgress(reply.error != 0 ? "waiting for the MDS" : "waiting for a trainfs-manager");
    } else {
      hideProgress();
      return failure(
          kName,
          (reply.error != 0 ? reply.message : kNoManager) + "; the job is stored and will continue",
          reply.error != 0 ? reply.error : ESRCH);
    }
  }
}

void warnOfDownOsts(const Mount& mount) {
  const auto status = askCluster(mount);
  for (const auto& ost : status.osts)
    if (!ost.active && !isLost(status, ost))
      warning(kName, targetLabel(mount.fsname, "OST", ost.index) + " is down and is left out");
}

int start(const RebalanceRequest& request, const Mount& mount) {
  ManagerReply reply;
  for (const auto deadline = Clock::now() + kElectionWaitMax;;) {
    reply = startRebalance(mount, request.poolOf(mount), request.thresholdPercent);
    if (reply.error != EAGAIN || Clock::now() >= deadline) break;
    std::this_thread::sleep_for(kPollInterval);
  }
  if (reply.error == ESRCH) reply.message = kNoManager;
  if (reply.error != 0) return failure(kName, printable(reply.message), reply.error);
  warnOfDownOsts(mount);
  if (request.action != kLongNoWait) return follow(request, mount, reply.status.rebalance.id);
  if (request.json) return printStatus(request, mount);
  print("The rebalance has started. To follow it, run: tfs rebalance --status\n");
  return 0;
}

// Returns what is wrong, or an empty string.
std::string takeOption(int option, std::string argument, RebalanceRequest& request) {
  if (option == kLongJson) {
    request.json = true;
  } else if (option == 'p') {
    if (argument.empty()) return "--pool needs the name of a pool";
    request.pool = argument;
  } else if (option == 't') {
    const auto percent = ValueRange{kRebalanceThreshold.least, kRebalanceThreshold.most}.parse(
        argument.ends_with('%') ? argument.substr(0, argument.size() - 1) : argument);
    if (!percent)
      return "--threshold must be a whole percentage from 1 to 100, not '" + printable(argument) +
             "'";
    request.thresholdPercent = *percent;
  } else {
    if (request.action != 0 && request.action != option)
      return "--dry-run, --no-wait, --status and --cancel exclude each other";
    request.action = option;
  }
  return {};
}

int run(int argc, char** argv) {
  RebalanceRequest request;
  OptionReader reader(argc, argv, ":hnp:t:", kLongOptions);
  for (int option = reader.next(); option != -1; option = reader.next()) {
    if (option == '?' || option == ':') return usageError(kName, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kRebalance.help, stdout), 0;
    if (const auto wrong = takeOption(option, reader.argument(), request); !wrong.empty())
      return usageError(kName, wrong);
  }
  if ((request.action == kLongStatus || request.action == kLongCancel) &&
      (request.thresholdPercent != 0 || !request.pool.empty()))
    return usageError(kName, "--status and --cancel take no --threshold or --pool");
  const std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
  return withOneSource(kName, words, [&](const Mount& mount) {
    if (request.action == 'n') return dryRun(request, mount);
    if (request.action == kLongStatus) return printStatus(request, mount);
    return request.action == kLongCancel ? cancel(request, mount) : start(request, mount);
  });
}

constexpr const char* kHelp =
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

const Command kRebalance = {kName, "even out the fill of the OSTs", kHelp, run};

}  // namespace trainfs::tfs
