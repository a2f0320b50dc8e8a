// Runs seeded fault schedules on the real chain logic, state table and object store, over simulated
// disks, links and clocks. See schedule.h for what it checks.
#include <malloc.h>
#include <spdlog/details/null_mutex.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cinttypes>
#include <cstdio>
#include <new>
#include <optional>
#include <string_view>

#include "chain_sim/schedule.h"

namespace trainfs::chain_sim {

namespace {

constexpr const char* kUsage = R"(usage: chain_sim [OPTION]...
Runs seeded fault schedules on simulated chains of replicas.

  --seed N       seed of the first schedule (default: 0)
  --seeds N      number of schedules (default: 1)
  --trace        print the whole trace of each schedule
  --keep-going   print one line for each failure, and continue
  --weaken RULE  break one rule of the protocol, which must cause a failure:
                 activation, verifier, lease, open-marks, owed-marks, owed-epochs,
                 old-report, flush or durable-writes

Exit status: 0, all invariants hold; 1, a schedule failed; 2, wrong usage.

Examples:
  tools/sim chains --seeds 1000
  tools/sim chains --seed 17 --trace
)";

// Killed servers leak their coroutines, so each batch has a process of its own.
constexpr uint64_t kBatchSeeds = 500;
// A run of this many schedules must have covered everything.
constexpr uint64_t kCoveringSeeds = 200;
constexpr size_t kTraceLinesShown = 60;

struct Settings {
  uint64_t seed = 0, seeds = 1;
  bool trace = false, keepGoing = false;
  Rule weakened = Rule::kNone;
};

// Shared with the batches.
struct Progress {
  uint64_t next = 0, failures = 0;
  Counts counts{};
};

class TraceSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
  void sink_it_(const spdlog::details::log_msg& message) override {
    World::current().trace("log: %.*s", static_cast<int>(message.payload.size()),
                           message.payload.data());
  }
  void flush_() override {}
};

std::optional<Settings> parseArguments(std::span<char*> arguments) {
  Settings settings;
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string_view option = arguments[i];
    if (option == "--trace" || option == "--keep-going") {
      (option == "--trace" ? settings.trace : settings.keepGoing) = true;
      continue;
    }
    if (++i == arguments.size()) return std::nullopt;
    const std::string_view value = arguments[i];
    if (option == "--weaken") {
      const auto* const found = std::ranges::find(kRuleNames, value);
      if (found == kRuleNames.end()) return std::nullopt;
      settings.weakened = static_cast<Rule>(found - kRuleNames.begin());
      continue;
    }
    uint32_t number = 0;
    const auto [end, error] = std::from_chars(value.begin(), value.end(), number);
    if (error != std::errc() || end != value.end() || (option != "--seed" && option != "--seeds"))
      return std::nullopt;
    (option == "--seed" ? settings.seed : settings.seeds) = number;
  }
  return settings;
}

// Returns the failure, or an empty string. Prints the last `lines` of the trace.
std::string runSchedule(uint64_t seed, Rule weakened, size_t lines, Counts& counts) {
  spdlog::set_level(lines > 0 ? spdlog::level::info : spdlog::level::off);
  World world(seed, weakened, lines > 0);
  Schedule(world).run();
  for (size_t i = 0; i < counts.size(); ++i) counts[i] += world.counts[i];
  for (size_t i = world.lines.size() - std::min(lines, world.lines.size()); i < world.lines.size();
       ++i)
    std::puts(world.lines[i].c_str());
  return world.failure;
}

void reportFailure(const Settings& settings, Progress& progress, const std::string& failure) {
  ++progress.failures;
  std::printf("seed %" PRIu64 ": %s\n", progress.next, failure.c_str());
  if (settings.keepGoing) return;
  const char* rule = kRuleNames[static_cast<size_t>(settings.weakened)];
  std::printf("replay with: tools/sim chains --seed %" PRIu64 " --trace%s\n", progress.next,
              settings.weakened == Rule::kNone ? "" : text(" --weaken %s", rule).c_str());
}

bool goesOn(const Settings& settings, const Progress& progress) {
  return progress.next < settings.seed + settings.seeds &&
         (progress.failures == 0 || settings.keepGoing);
}

void runBatch(const Settings& settings, Progress& progress) {
  for (uint64_t i = 0; i < kBatchSeeds && goesOn(settings, progress); ++i, ++progress.next) {
    const auto failure = runSchedule(progress.next, settings.weakened,
                                     settings.trace ? SIZE_MAX : 0, progress.counts);
    if (failure.empty()) continue;
    Counts again{};
    if (!settings.trace && !settings.keepGoing)
      runSchedule(progress.next, settings.weakened, kTraceLinesShown, again);
    reportFailure(settings, progress, failure);
    std::fflush(stdout);
  }
}

int summarize(const Settings& settings, const Progress& progress) {
  bool vacuous = false;
  for (size_t i = 0; i < kCountNames.size(); ++i) {
    std::printf("%10" PRIu64 " %s\n", progress.counts[i], kCountNames[i]);
    vacuous |= progress.counts[i] == 0 && settings.seeds >= kCoveringSeeds;
  }
  rusage usage{};
  getrusage(RUSAGE_CHILDREN, &usage);
  const auto secondsOf = [](timeval time) { return time.tv_sec + (time.tv_usec / 1e6); };
  const char* verdict =
      vacuous ? "a counter is zero, so the run proves too little" : "all invariants hold";
  std::printf(
      "%" PRIu64 " schedules in %.1f s of CPU time: %s\n", settings.seeds,
      secondsOf(usage.ru_utime) + secondsOf(usage.ru_stime),
      progress.failures > 0 ? text("%" PRIu64 " failed", progress.failures).c_str() : verdict);
  return vacuous || progress.failures > 0 ? 1 : 0;
}

int runAll(const Settings& settings) {
  // Buffers of a few blocks come and go all the time; page faults would take most of the time.
  mallopt(M_MMAP_THRESHOLD, 32 * kMiB);
  mallopt(M_TRIM_THRESHOLD, kGiB);
  spdlog::default_logger()->sinks() = {std::make_shared<TraceSink>()};
  void* shared =
      mmap(nullptr, sizeof(Progress), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) std::abort();
  Progress& progress = *new (shared) Progress{.next = settings.seed};
  while (goesOn(settings, progress)) {
    std::fflush(stdout);
    const pid_t batch = fork();
    if (batch == 0) {
      runBatch(settings, progress);
      std::fflush(stdout);
      _exit(0);
    }
    int status = 0;
    if (batch < 0 || waitpid(batch, &status, 0) < 0) {
      std::perror("chain_sim: cannot run a batch of schedules");
      return 1;
    }
    if (status == 0) continue;
    reportFailure(settings, progress, text("the process crashed with wait status %d", status));
    ++progress.next;
  }
  return progress.failures > 0 && !settings.keepGoing ? 1 : summarize(settings, progress);
}

}  // namespace

}  // namespace trainfs::chain_sim

int main(int argc, char** argv) {
  using namespace trainfs::chain_sim;
  const bool help = argc == 2 && std::string_view(argv[1]) == "--help";
  if (const auto settings = parseArguments({argv + 1, argv + argc})) return runAll(*settings);
  std::fputs(kUsage, help ? stdout : stderr);
  return help ? 0 : 2;
}
