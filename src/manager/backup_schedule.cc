#include "manager/backup_schedule.h"

#include <algorithm>
#include <utility>

#include "backup_formats/policy.h"
#include "base/small_file.h"
#include "manager/tfs_runs.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

constexpr std::chrono::seconds kBackupCheckMax{60};

backup::ParsedPolicy readBackupPolicy(const std::string& file) {
  std::string text;
  if (auto wrong = readSmallFile(file, backup::kPolicyBytesMax, text); !wrong.empty())
    return {.error = std::move(wrong)};
  auto parsed = backup::parsePolicy(text);
  if (!parsed.error.empty()) parsed.error = file + ": " + parsed.error;
  return parsed;
}

std::vector<std::string> backupArguments(const BackupSchedule::Options& options,
                                         std::vector<std::string> words) {
  words.insert(words.begin(), "backup");
  words.insert(words.end(), {"--due", "--policy=" + options.policyFile});
  if (!options.keyFile.empty()) words.push_back("--key=" + options.keyFile);
  return words;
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
  TfsRuns runs(stop_);
  for (std::chrono::seconds pause{0}; stop_.sleep(pause);) {
    pause = counters_.active ? kBackupCheckMax : std::chrono::seconds(1);
    if (!counters_.active) continue;
    auto [policy, error] = readBackupPolicy(options_.policyFile);
    if (!error.empty()) {
      spdlog::error("cannot make backups: {}", error);
      continue;
    }
    runs.reap();
    policy.classes.push_back(policy.checkpoint);
    for (const auto& each : policy.classes) {
      if (each.destinations.empty()) continue;
      pause = std::min(pause, std::chrono::seconds((each.everySeconds / 10) + 1));
      runs.start("backup of " + each.name,
                 backupArguments(options_, {"run", "--class=" + each.name}));
    }
    if (policy.proveEverySeconds == 0) continue;
    pause = std::min(pause, std::chrono::seconds((policy.proveEverySeconds / 10) + 1));
    runs.start("proof of the backups", backupArguments(options_, {"prove"}));
  }
}

}  // namespace trainfs::manager
