#include "client_process.h"

#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "mounting/attempt.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::mounting {
namespace {

constexpr int kClientUsage = 2;  // trainfs-client(8)
constexpr off_t kMessageBytesMax = 16384;

// Looks in the build directory, beside this program, where both were installed, and in PATH.
void becomeClient(std::vector<std::string> arguments) {
  std::string name = "trainfs-client";
  std::vector<char*> argv{name.data()};
  for (auto& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  std::error_code error;
  const auto directory = std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  if (!error)
    for (const char* place : {"../src/fuse_client/trainfs-client", "trainfs-client"})
      execv((directory / place).c_str(), argv.data());
  execv(TRAINFS_CLIENT_INSTALLED, argv.data());
  execvp(name.c_str(), argv.data());
}

std::string cannotRun() {
  return std::string("mount.trainfs: cannot run trainfs-client: ") + std::strerror(errno) + "\n";
}

// With `messages`, the client runs as an attempt, and writes its standard error there.
pid_t startClient(const std::vector<std::string>& arguments, const Descriptor& messages) {
  std::signal(SIGCHLD, SIG_DFL);
  const pid_t child = fork();
  if (child != 0) return child;
  prctl(PR_SET_PDEATHSIG, SIGTERM);  // The daemon does not inherit this.
  if (messages) {
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
    dup2(*messages, STDERR_FILENO);
    setenv(kAttemptVariable, "1", 1);
  }
  becomeClient(arguments);
  std::fputs(cannotRun().c_str(), stderr);
  _exit(kMountFailure);
}

Attempt outcomeOfClient(int status) {
  if (WIFSIGNALED(status))
    return {.messages = std::string("mount.trainfs: trainfs-client was terminated by a signal: ") +
                        strsignal(WTERMSIG(status)) + "\n"};
  if (WEXITSTATUS(status) == 0) return {.status = 0};
  if (WEXITSTATUS(status) == kClientUsage || geteuid() != 0) return {.status = kMountUsage};
  return {.isTemporary = WEXITSTATUS(status) == kExitTryAgain};
}

std::string endOf(const Descriptor& file) {
  const off_t start = std::max<off_t>(lseek(*file, 0, SEEK_END) - kMessageBytesMax, 0);
  std::string text(kMessageBytesMax, '\0');
  text.resize(std::max<ssize_t>(pread(*file, text.data(), text.size(), start), 0));
  return text;
}

}  // namespace

int runClient(const std::vector<std::string>& arguments) {
  const pid_t child = startClient(arguments, Descriptor());
  int status = 0;
  const Attempt outcome = child < 0 || waitpid(child, &status, 0) < 0
                              ? Attempt{.status = kMountSystemError, .messages = cannotRun()}
                              : outcomeOfClient(status);
  std::fputs(outcome.messages.c_str(), stderr);
  return outcome.status;
}

std::string Attempt::reason() const {
  constexpr std::string_view kPrefix = "trainfs-client: ";
  std::string line = messages.substr(0, messages.find_last_not_of('\n') + 1);
  line.erase(0, line.rfind('\n') + 1);
  return line.starts_with(kPrefix) ? line.substr(kPrefix.size()) : line;
}

Attempt attemptMount(const std::vector<std::string>& arguments,
                     const std::function<bool()>& waitAndAskToStop) {
  const Descriptor messages(memfd_create("trainfs-client", MFD_CLOEXEC));
  const pid_t child = messages ? startClient(arguments, messages) : -1;
  if (child < 0) return {.status = kMountSystemError, .isTemporary = true, .messages = cannotRun()};
  int status = 0;
  for (bool isStopping = false; waitpid(child, &status, WNOHANG) == 0;)
    if (waitAndAskToStop() && !std::exchange(isStopping, true)) kill(child, SIGTERM);
  Attempt attempt = outcomeOfClient(status);
  attempt.messages.insert(0, endOf(messages));
  return attempt;
}

}  // namespace trainfs::mounting
