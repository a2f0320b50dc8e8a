#include "tfs/activity/profiled_command.h"

#include <spawn.h>
#include <spdlog/fmt/fmt.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>

#include "activity/records.h"
#include "base/small_file.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

std::atomic<pid_t> runningCommand = 0;

// The terminal sends SIGINT and SIGQUIT to the command itself.
void passSignalOn(int signal) {
  if (const pid_t pid = runningCommand; pid > 0 && (signal == SIGTERM || signal == SIGHUP))
    kill(pid, signal);
}

// A signal that is ignored, as under nohup(1), stays so for the command.
void setCommandSignals(void (*handler)(int)) {
  for (const int signal : {SIGINT, SIGQUIT, SIGTERM, SIGHUP})
    if (std::signal(signal, handler) == SIG_IGN) std::signal(signal, SIG_IGN);
}

// A process's counters include those of the children that it has reaped.
std::optional<uint64_t> ownReadBytes() {
  const std::string line = firstLineOf("/proc/self/io");
  return line.starts_with("rchar: ") ? parseUnsigned(line.substr(7)) : std::nullopt;
}

ProfiledCommand::Ended awaitCommand(pid_t pid) {
  siginfo_t info{};
  TEMP_FAILURE_RETRY(waitid(P_PID, pid, &info, WEXITED | WNOWAIT));
  runningCommand = 0;
  setCommandSignals(SIG_DFL);
  ProfiledCommand::Ended ended{info.si_status + (info.si_code == CLD_EXITED ? 0 : 128),
                               std::chrono::steady_clock::now(), std::nullopt};
  const auto before = ownReadBytes();
  waitpid(pid, nullptr, 0);
  if (const auto after = ownReadBytes(); before && after) ended.readBytes = *after - *before;
  return ended;
}

}  // namespace

int ProfiledCommand::start(std::vector<std::string> words, uint64_t profile, bool outputToStderr) {
  std::vector<char*> arguments;
  for (auto& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  std::string variable = fmt::format("{}={:x}", activity::kProfileVariable, profile);
  std::vector<char*> environment = {variable.data()};
  for (char** each = environ; *each != nullptr; ++each)
    if (!std::string_view(*each).starts_with(variable.substr(0, variable.find('=') + 1)))
      environment.push_back(*each);
  environment.push_back(nullptr);

  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  if (outputToStderr) posix_spawn_file_actions_adddup2(&files, STDERR_FILENO, STDOUT_FILENO);
  // kj has made this process ignore SIGPIPE and block a signal of its own.
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigaddset(&signals, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the exit status
  setCommandSignals(passSignalOn);
  pid_t pid = 0;
  const int error =
      posix_spawnp(&pid, arguments[0], &files, &attributes, arguments.data(), environment.data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  if (error != 0) return error;
  runningCommand = pid;
  ended_ = std::async(std::launch::async, awaitCommand, pid);
  return 0;
}

std::optional<ProfiledCommand::Ended> ProfiledCommand::waitUntil(
    std::chrono::steady_clock::time_point deadline) {
  if (ended_.wait_until(deadline) != std::future_status::ready) return std::nullopt;
  return ended_.get();
}

}  // namespace trainfs::tfs
