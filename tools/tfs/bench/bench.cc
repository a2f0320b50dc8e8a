#include "tfs/bench/bench.h"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <random>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/access/sources.h"
#include "tfs/bench/leader.h"
#include "tfs/bench/rank_work.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "trainfs/base/host_name.h"

namespace trainfs::tfs {
namespace bench {
namespace {

constexpr uint64_t kBenchSecondsMax = 3600, kTimeoutSecondsMin = 5, kThreadsMax = 64;

struct BenchRequest {
  uint64_t durationSeconds = 60, timeoutSeconds = 30;
  Allowance allowance{.bytes = 16 * kGiB, .smallFiles = 4000, .threads = 4};
  LaunchOptions launch;
  bool json = false;
};

std::string variable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

bool hasClusterWideLocks(const Mount& mount) {
  const auto text = readMountAttribute(mount.point, "features");
  return text && std::ranges::any_of(parseFeatures(*text), [](const FeatureLine& line) {
           return line.name == "locks" && line.detail == "cluster-wide";
         });
}

// Returns the first error that the report shows.
Failure printReport(const Report& report, bool json) {
  const Assessment all = assess(report.measured);
  hideProgress();
  if (json)
    printJson(reportJson(report, all));
  else
    std::fputs(reportText(report, all).c_str(), stdout);
  std::fflush(stdout);
  for (const Problem& problem : allProblems(report, all))
    if (problem.code != 0) return {problem.code, problem.text};
  return {};
}

void follow(const RunSettings& settings, RunDirectory& directory, Team& team) {
  Announcement step = team.awaitStep(Step::kJoin);
  Allowance allowance;
  Tasks tasks = team.ownTasks(allowance);
  RankWork work(team, {directory.data(), settings.mount.point, allowance}, std::move(tasks),
                settings.mount.fsname, settings.node);
  for (; step.step != Step::kEnd; step = team.awaitStep(step.step)) {
    work.take(step);
    team.report(step.step, step.step == Step::kFinish ? encodeResult(work.result()) : nullptr);
  }
}

int runRank(const RunSettings& settings, const Launch& launch, bool json) {
  RunDirectory directory(settings.directory, launch, hasClusterWideLocks(settings.mount));
  Team team(directory, launch, settings.node, settings.runSeconds());
  Failure outcome;
  try {
    team.assemble(settings.timeoutSeconds);
    if (launch.rank == 0)
      outcome = printReport(leadRun(settings, directory, team), json);
    else
      follow(settings, directory, team);
  } catch (const Failure& failure) {
    outcome = failure;
  } catch (const std::exception& error) {
    outcome = {EIO, error.what()};
  }
  hideProgress();
  // When a launcher signals a thousand ranks, one message is enough.
  if (outcome && !team.isFailureKnown() && (launch.rank == 0 || caughtSignal() == 0))
    warning(kBench.name,
            (launch.rank == 0 ? "" : fmt::format("rank {}: ", launch.rank)) + outcome.message);
  team.leave(outcome);
  team.awaitCleanUp();
  if (const std::string left = directory.cleanUp(); !left.empty())
    return failure(kBench.name, "cannot remove '" + left + "'", outcome ? outcome.code : ENOTEMPTY);
  return outcome.code;
}

int runIn(const std::string& path, const BenchRequest& request, Launch launch) {
  const std::string slurmNode = variable("SLURMD_NODENAME");
  RunSettings settings{.directory = path,
                       .node = slurmNode.empty() ? ownHostName() : slurmNode,
                       .allowance = request.allowance,
                       .durationSeconds = static_cast<double>(request.durationSeconds),
                       .timeoutSeconds = static_cast<double>(request.timeoutSeconds),
                       .start = Clock::now()};
  superviseProcess(settings.runSeconds());
  if (launch.runName.empty())
    launch.runName =
        fmt::format("run-{:08x}{:08x}", std::random_device()(), std::random_device()());
  if (struct stat found{}; stat(path.c_str(), &found) != 0)
    return pathFailure(kBench.name, path, errno);
  umask(077);
  const int status = forEachMount(kBench.name, {path}, [&](const Mount& mount) {
    settings.mount = mount;
    return reportingFailures(kBench.name, [&] { return runRank(settings, launch, request.json); });
  });
  dieOfCaughtSignal();
  return status;
}

OptionTable benchOptions(BenchRequest& request) {
  const auto seconds = [](const char* name, uint64_t least, uint64_t& to) {
    return [=, &to](const std::string& value) -> std::string {
      if (parseDuration(value, to) && to >= least && to <= kBenchSecondsMax) return {};
      return fmt::format("invalid time '{}' for --{}; expected {} to {} seconds", value, name,
                         least, kBenchSecondsMax);
    };
  };
  const auto number = [](const char* name, uint32_t least, uint32_t most, auto& to) {
    return [=, &to](const std::string& value) -> std::string {
      const auto parsed = parseDigits<uint32_t>(value);
      if (!parsed || *parsed < least || *parsed > most)
        return fmt::format("invalid number '{}' for --{}; expected {} to {}", value, name, least,
                           most);
      const uint32_t accepted = *parsed;
      to = accepted;
      return {};
    };
  };
  const auto takeSize = [&bytes = request.allowance.bytes](const std::string& value) {
    if (parseBytes(value, bytes) && bytes >= kRankBytesMin) return std::string();
    return "invalid size '" + value + "' for --size; expected 16M or more, such as 4G";
  };
  const auto takeRunId = [&request](const std::string& value) {
    request.launch.runId = value;
    return std::string();
  };
  return {{"duration", 'd', seconds("duration", 1, request.durationSeconds)},
          {"timeout", 0, seconds("timeout", kTimeoutSecondsMin, request.timeoutSeconds)},
          {"size", 's', takeSize},
          {"threads", 't', number("threads", 1, kThreadsMax, request.allowance.threads)},
          {"rank", 0, number("rank", 0, kRanksMax - 1, request.launch.rank)},
          {"ranks", 0, number("ranks", 1, kRanksMax, request.launch.ranks)},
          {"run-id", 0, takeRunId},
          {"json", 0, request.json}};
}

int runBench(int argc, char** argv) {
  BenchRequest request;
  const auto [exitStatus, words] = readCommandLine(kBench, argc, argv, benchOptions(request));
  if (exitStatus) return *exitStatus;
  if (words.size() != 1)
    return usageError(kBench.name, "specify one directory on trainfs that you may write");
  if (request.allowance.bytes < 2 * kMiB * request.allowance.threads)
    return usageError(kBench.name, "--size must be at least 2M for each thread");
  Launch launch;
  try {
    launch = identifyLaunch(request.launch, variable);
  } catch (const Failure& wrong) {
    return usageError(kBench.name, wrong.message);
  }
  return runIn(words[0], request, launch);
}

constexpr const char* kBenchHelp = R"(Usage: tfs bench [OPTION]... DIRECTORY
Measures what the disks, the links and the mount deliver, and says which of them is the limit. It
takes about one minute, and at most two. Any user can run it in a directory that the user may write.
It loads the file system fully, so other jobs slow down, and they distort its results. It removes
its files afterwards.

Under srun, all tasks measure together, and the first one prints the result.

  -d, --duration TIME    how long to measure, 1 to 3600 seconds (default: 60)
  -s, --size SIZE        the most data in the files of each rank (default: 16G); a run never takes
                         more than a tenth of the free space, or half of what a quota leaves
  -t, --threads N        readers and writers in each rank, 1 to 64 (default: 4)
      --timeout TIME     how long to wait for the other ranks, 5 to 3600 seconds (default: 30);
                         a run ends after the duration and twice this time at the latest
      --json             print JSON

For launchers other than srun:
      --ranks N          the number of processes
      --rank N           the number of this one, from 0
      --run-id TEXT      the same in all of them, and different from that of other runs

Examples:
  tfs bench /mnt/trainfs/scratch
  srun --nodes 8 --ntasks-per-node 1 --cpus-per-task 4 tfs bench /mnt/trainfs/scratch
)";

}  // namespace
}  // namespace bench

const Command kBench = {"bench", "measure the disks, the links and the mount", bench::kBenchHelp,
                        bench::runBench};

}  // namespace trainfs::tfs
