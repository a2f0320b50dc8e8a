#include "manager/tfs_runs.h"

#include <sstream>
#include <utility>

#include "process/subprocess.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

constexpr std::chrono::hours kTfsTimeMax{24 * 365};

void runTfs(const std::string& name, std::vector<std::string> words, const StopSignal& stop) {
  const auto tfs = findOwnProgram("tfs", "tools/tfs");
  if (tfs.empty()) return spdlog::error("{}: tfs is not in PATH", name);
  words.insert(words.begin(), "tfs");
  try {
    const auto ended =
        Subprocess(tfs, std::move(words), {.hasOwnGroup = true}).finish(kTfsTimeMax, [&] {
          return stop.isRaised();
        });
    std::istringstream lines(ended ? ended->output : "");
    for (std::string line; std::getline(lines, line);)
      spdlog::log(line.starts_with("tfs") ? spdlog::level::warn : spdlog::level::info, "{}: {}",
                  name, line);
    if (ended && ended->status != 0 && ended->output.empty())
      spdlog::warn("{}: tfs exited with status {}", name, ended->status);
  } catch (const std::runtime_error& error) {
    spdlog::error("{}: {}", name, error.what());
  }
}

}  // namespace

void TfsRuns::start(const std::string& name, std::vector<std::string> arguments) {
  if (!isRunning(name))
    running_.emplace(
        name, std::async(std::launch::async, runTfs, name, std::move(arguments), std::cref(stop_)));
}

bool TfsRuns::reap() {
  const auto hasEnded = [](const auto& entry) {
    return entry.second.wait_for(Milliseconds(0)) == std::future_status::ready;
  };
  return std::erase_if(running_, hasEnded) != 0;
}

}  // namespace trainfs::manager
