// tools/sim clients: runs each schedule in a process of its own, and adds up what they did.
#include <kj/exception.h>
#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <charconv>
#include <cstdio>
#include <cstring>
#include <map>
#include <optional>

#include "auth/grants.h"
#include "client_sim/base/scheduler.h"
#include "client_sim/schedule.h"

namespace trainfs::client_sim {
namespace {

constexpr const char* kUsage = R"(Usage: tools/sim clients [OPTION]...
Runs real clients and metadata servers under seeded schedules of calls and faults.

  --seed N      the first seed (default: 1)
  --seeds N     the number of schedules (default: 1); from 1000 on, every count must be above 0
  --calls N     the least number of calls in each (default: 200; at most 100000)
  --failures N  stop after this many failed schedules (default: 1)
  --trace       print each call, fault and log line
)";
constexpr uint64_t kSeedsForCoverage = 1000, kCallsMax = 100'000;

struct Arguments {
  uint64_t seed = 1, seeds = 1, calls = 200, failures = 1;
  bool traces = false;
};

std::optional<Arguments> parseArguments(int argc, char** argv) {
  Arguments parsed;
  const std::map<std::string_view, uint64_t*> numbers{{"--seed", &parsed.seed},
                                                      {"--seeds", &parsed.seeds},
                                                      {"--calls", &parsed.calls},
                                                      {"--failures", &parsed.failures}};
  for (int i = 1; i < argc; ++i) {
    const std::string_view option = argv[i];
    if (option == "--trace") {
      parsed.traces = true;
      continue;
    }
    if (!numbers.contains(option) || i + 1 == argc) return std::nullopt;
    const std::string_view value = argv[++i];
    const auto [end, error] = std::from_chars(value.begin(), value.end(), *numbers.at(option));
    if (error != std::errc() || end != value.end()) return std::nullopt;
  }
  if (parsed.seeds == 0 || parsed.failures == 0 || parsed.calls > kCallsMax) return std::nullopt;
  return parsed;
}

struct NoStackTraces final : kj::ExceptionCallback {
  StackTraceMode stackTraceMode() override { return StackTraceMode::NONE; }
};

bool passes(const Arguments& arguments, uint64_t seed, Report& report) {
  constexpr unsigned kRealSecondsMax = 300;  // for a deadlock or an endless loop
  const pid_t child = fork();
  if (child == 0) {
    alarm(kRealSecondsMax);
    const NoStackTraces noStackTraces;
    beginSchedule(seed, arguments.traces, report);
    simulate(static_cast<int>(arguments.calls));
  }
  int status = 0;
  if (child < 0 || waitpid(child, &status, 0) < 0) {
    std::perror("cannot run a schedule");
    return false;
  }
  if (WIFSIGNALED(status)) std::printf("seed %lu: %s\n", seed, strsignal(WTERMSIG(status)));
  return status == 0;
}

int runAll(const Arguments& arguments) {
  void* shared =
      mmap(nullptr, sizeof(Report), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) return 1;
  Report& report = *new (shared) Report;
  uint64_t done = 0, failures = 0;
  for (; done < arguments.seeds && failures < arguments.failures; ++done)
    if (!passes(arguments, arguments.seed + done, report)) ++failures;

  bool isCovered = true;
  for (size_t i = 0; i < kCountNames.size() && done >= kSeedsForCoverage; ++i) {
    const uint64_t times = report.counts.at(i);
    std::printf("%-22s %lu%s\n", kCountNames.at(i).begin(), times,
                times == 0 ? " (never happened)" : "");
    isCovered &= times != 0;
  }
  std::printf("%lu schedules, %lu failed, digest %016lx\n", done, failures, report.digest);
  if (failures != 0) std::puts("to replay one: tools/sim clients --seed N --trace");
  return failures == 0 && isCovered ? 0 : 1;
}

}  // namespace
}  // namespace trainfs::client_sim

int main(int argc, char** argv) {
  using namespace trainfs::client_sim;
  const auto arguments = parseArguments(argc, argv);
  if (!arguments) {
    const bool isHelp = argc == 2 && std::string_view(argv[1]) == "--help";
    std::fputs(kUsage, isHelp ? stdout : stderr);
    return isHelp ? 0 : 2;
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  spdlog::set_pattern("           log: %v");
  spdlog::set_level(arguments->traces ? spdlog::level::debug : spdlog::level::off);
  const trainfs::auth::GrantSigner loadsOpenSslOnce(trainfs::auth::randomBytes(32));
  return runAll(*arguments);
}
