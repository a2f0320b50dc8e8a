#include "manager/backup_schedule.h"

#include <algorithm>
#include <future>
#include <map>
#include <sstream>
#include <utility>

#include "backup/policy.h"
#include "base/small_file.h"
#include "process/subprocess.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

constexpr std::chrono::seconds kBackupCheckMax{60};
constexpr std::chrono::hours kBackupTimeMax{24 * 365};

backup::ParsedPolicy readBackupPolicy(const std::string& file) {
  std::string text;
  if (auto wrong = readSmallFile(file, backup::kPolicyBytesMax, text); !wrong.empty())
    return {.error = std::move(wrong)};
  auto parsed = backup::parsePolicy(text);
  if (!parsed.error.empty()) parsed.error = file + ": " + parsed.error;
  return parsed;
}

void runDueBackup(const BackupSchedule::Options& options, const std::string& className,
                  const StopSignal& stop) {
  const auto tfs = findProgram("tfs");
  if (tfs.empty()) return spdlog::error("cannot make backups: tfs is not in PATH");
  std::vector<std::string> words = {
      "tfs", "backup", "run", "--due", "--class=" + className, "--policy=" + options.policyFile};
  if (!options.keyFile.empty()) words.push_back("--key=" + options.keyFile);
  try {
    const auto ended =
        Subprocess(tfs, std::move(words), {.hasOwnGroup = true}).finish(kBackupTimeMax, [&] {
          return stop.isRaised();
        });
    std::istringstream lines(ended ? ended->output : "");
    for (std::string line; std::getline(lines, line);)
      spdlog::log(line.starts_with("tfs ") ? spdlog::level::warn : spdlog::level::info,
                  "backup: {}", line);
  } catch (const std::runtime_error& error) {
    spdlog::error("cannot make backups: {}", error.what());
  }
}

}  // namespace

std::string checkBackupPolicy(const std::string& file) {
  const auto wrong = file.empty() ? "" : readBackupPolicy(file).error;
  return wrong.empty() ? "" : "must name a valid policy: " + wrong;
}

BackupSchedule::BackupSchedule(Options options, const Counters& counters, const StopSignal& stop)
    : options_(std::move(options)), counters_(counters), stop_(stop) {
  if (!options_.policyFile.empty()) thread_ = std::thread([this] { run(); });
}

void BackupSchedule::finish() {
  if (thread_.joinable()) thread_.join();
}

// The file is read every time, so a change needs no restart.
void BackupSchedule::run() const {
  std::map<std::string, std::future<void>> running;
  for (std::chrono::seconds pause{0}; stop_.sleep(pause);) {
    pause = counters_.active ? kBackupCheckMax : std::chrono::seconds(1);
    if (!counters_.active) continue;
    auto [policy, error] = readBackupPolicy(options_.policyFile);
    if (!error.empty()) {
      spdlog::error("cannot make backups: {}", error);
      continue;
    }
    std::erase_if(running, [](const auto& entry) {
      return entry.second.wait_for(Milliseconds(0)) == std::future_status::ready;
    });
    policy.classes.push_back(policy.checkpoint);
    for (const auto& each : policy.classes) {
      if (each.destinations.empty()) continue;
      pause = std::min(pause, std::chrono::seconds((each.everySeconds / 10) + 1));
      if (!running.contains(each.name))
        running[each.name] = std::async(std::launch::async, runDueBackup, std::cref(options_),
                                        each.name, std::cref(stop_));
    }
  }
}

}  // namespace trainfs::manager
