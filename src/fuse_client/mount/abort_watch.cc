#include "fuse_client/mount/abort_watch.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace trainfs::client {

namespace {

constexpr const char* kName = "trainfs-abort";
constexpr int kMainThreadEnded = SIGUSR1;

sigset_t onlyThatSignal() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, kMainThreadEnded);
  return signals;
}

// In a child of a process with threads: nothing but system calls. It keeps no descriptor but one,
// for whoever waits for the end of a pipe.
[[noreturn]] void becomeWatch(int file, pid_t client) {
  auto signals = onlyThatSignal();
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  prctl(PR_SET_PDEATHSIG, kMainThreadEnded);
  if (getppid() != client) _exit(0);
  dup2(file, STDIN_FILENO);
  close_range(STDIN_FILENO + 1, ~0u, 0);
  execl("/proc/self/exe", kName, nullptr);
  _exit(1);
}

}  // namespace

// It mounts a fusectl of its own, because not every distribution has one in the tree.
Result<Descriptor> openAbortFile(uint32_t connection) {
  // glibc 2.34 has no wrappers for these calls.
  const Descriptor context(static_cast<int>(syscall(SYS_fsopen, "fusectl", FSOPEN_CLOEXEC)));
  if (!context || syscall(SYS_fsconfig, *context, FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0)
    return Errno(errno);
  const Descriptor root(static_cast<int>(syscall(SYS_fsmount, *context, FSMOUNT_CLOEXEC, 0)));
  if (!root) return Errno(errno);
  const auto path = std::to_string(connection) + "/abort";
  Descriptor file(openat(*root, path.c_str(), O_WRONLY | O_CLOEXEC));
  if (!file) return Errno(errno);
  return file;
}

void abortConnection(const Descriptor& abortFile) {
  (void)!write(*abortFile, "1", 1);
}

std::string startAbortWatch(const Descriptor& abortFile) {
  auto client = getpid();
  auto watch = fork();
  if (watch == 0) becomeWatch(*abortFile, client);
  return watch > 0 ? "" : std::string("fork: ") + std::strerror(errno);
}

bool isAbortWatch(const char* programName) {
  return std::strcmp(programName, kName) == 0;
}

int runAbortWatch() {
  prctl(PR_SET_NAME, kName);  // otherwise ps, top and pgrep know it as "exe"
  auto signals = onlyThatSignal();
  int got = 0;
  sigwait(&signals, &got);
  // Of a client that has ended in order there is no connection any more.
  (void)!write(STDIN_FILENO, "1", 1);
  return 0;
}

}  // namespace trainfs::client
