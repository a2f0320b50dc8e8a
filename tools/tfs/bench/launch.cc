#include "tfs/bench/launch.h"

#include <spdlog/fmt/fmt.h>

#include <cctype>

#include "tfs/cli/command.h"
#include "tfs/cli/input_text.h"

namespace trainfs::tfs::bench {
namespace {

constexpr size_t kRunIdBytesMax = 80;

std::string runNameOf(const std::string& id) {
  if (id.empty() || id.size() > kRunIdBytesMax)
    throw Failure(kExitUsage, fmt::format("--run-id must have 1 to {} bytes", kRunIdBytesMax));
  std::string name = "run-";
  for (const unsigned char byte : id)
    name += std::isalnum(byte) != 0 || byte == '.' || byte == '-' ? std::string(1, byte)
                                                                  : fmt::format("%{:02x}", byte);
  return name;
}

uint32_t slurmNumber(const Environment& environment, const char* name) {
  if (const auto number = parseDigits<uint32_t>(environment(name))) return *number;
  throw Failure(kExitUsage, fmt::format("{} is '{}', not a number; give --rank and --ranks", name,
                                        environment(name)));
}

// A requeued job keeps its ID, and counts its steps from 0 again.
std::string slurmRunId(const Environment& environment) {
  const std::string restarts = environment("SLURM_RESTART_COUNT");
  return fmt::format("slurm-{}-{}.{}.{}", environment("SLURM_CLUSTER_NAME").substr(0, 40),
                     environment("SLURM_JOB_ID"), environment("SLURM_STEP_ID"),
                     restarts.empty() ? "0" : restarts);
}

}  // namespace

Launch identifyLaunch(const LaunchOptions& options, const Environment& environment) {
  // A batch script has SLURM_PROCID and SLURM_NTASKS too, but it runs only once.
  const bool isStep = !environment("SLURM_STEP_NUM_TASKS").empty();
  Launch launch;
  if (options.ranks)
    launch.ranks = *options.ranks;
  else if (isStep)
    launch.ranks = slurmNumber(environment, "SLURM_STEP_NUM_TASKS");
  else if (options.rank)
    throw Failure(kExitUsage, "--rank needs --ranks, the number of ranks");
  if (launch.ranks == 0 || launch.ranks > kRanksMax)
    throw Failure(kExitUsage, fmt::format("the number of ranks must be 1 to {}", kRanksMax));
  if (launch.ranks > 1 && !isStep && !(options.rank && options.runId))
    throw Failure(kExitUsage, "without srun, several ranks need --rank, --ranks and --run-id");
  if (options.rank)
    launch.rank = *options.rank;
  else if (launch.ranks > 1)
    launch.rank = slurmNumber(environment, "SLURM_PROCID");
  if (launch.rank >= launch.ranks)
    throw Failure(kExitUsage, fmt::format("there is no rank {} among {}; ranks count from 0",
                                          launch.rank, launch.ranks));
  if (options.runId || launch.ranks > 1)
    launch.runName = runNameOf(options.runId.value_or(slurmRunId(environment)));
  return launch;
}

}  // namespace trainfs::tfs::bench
