#include "fuse_client/mount/daemon.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spdlog/sinks/syslog_sink.h>
#include <spdlog/spdlog.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "base/log_format.h"
#include "fuse_client/mount/dead_mount.h"
#include "mounting/attempt.h"

namespace trainfs::client {

namespace {

volatile sig_atomic_t childToStop = 0;

int failureStatus(bool isTemporary) {
  return isTemporary && mounting::isAttempt() ? mounting::kExitTryAgain : 1;
}

// A cancelled attempt must not mount later.
void passStopSignalsTo(pid_t child) {
  childToStop = child;
  for (const int number : {SIGTERM, SIGINT, SIGHUP})
    signal(number, [](int) { kill(childToStop, SIGTERM); });
}

}  // namespace

Daemon::Daemon(bool foreground, std::chrono::seconds patience, const std::string& mountPoint)
    : foreground_(foreground) {
  if (foreground) return;
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) failed(std::string("pipe: ") + std::strerror(errno));
  pid_t child = fork();
  if (child < 0) failed(std::string("fork: ") + std::strerror(errno));
  if (child != 0) {
    close(ends[1]);
    if (mounting::isAttempt()) passStopSignalsTo(child);
    waitForChild(child, ends[0], patience, mountPoint);
  }
  close(ends[0]);
  readyPipe_ = ends[1];
  if (chdir("/") != 0) failed(std::string("/: ") + std::strerror(errno));
}

void Daemon::waitForChild(int child, int pipe, std::chrono::seconds patience,
                          const std::string& mountPoint) {
  pollfd waiting{.fd = pipe, .events = POLLIN, .revents = 0};
  int readable;
  do {
    readable = poll(&waiting, 1, static_cast<int>(std::chrono::milliseconds(patience).count()));
  } while (readable < 0 && errno == EINTR);
  char byte;
  if (readable > 0 && read(pipe, &byte, 1) == 1) _exit(0);
  if (readable == 0) {
    std::fprintf(stderr, "trainfs-client: the mount was not ready within %lld seconds\n",
                 static_cast<long long>(patience.count()));
    kill(child, SIGKILL);
  }
  int status = 0;
  waitpid(child, &status, 0);
  if (!WIFSIGNALED(status))  // it has said why
    _exit(failureStatus(WEXITSTATUS(status) == mounting::kExitTryAgain));
  if (readable > 0)
    std::fprintf(stderr, "trainfs-client: terminated by a signal: %s\n",
                 strsignal(WTERMSIG(status)));
  removeDeadMounts(mountPoint);
  _exit(failureStatus(readable == 0));
}

void Daemon::detach(bool foreground, const std::string& logFile) {
  if (foreground) return;
  setsid();  // not earlier: an automounter lets only its own process group through to mount
  int null = open("/dev/null", O_RDWR | O_CLOEXEC);
  dup2(null, STDIN_FILENO);
  dup2(null, STDOUT_FILENO);
  if (logFile.empty()) {
    redirectLog(std::make_shared<spdlog::sinks::syslog_sink_mt>("trainfs-client", LOG_PID,
                                                                LOG_DAEMON, true));
    dup2(null, STDERR_FILENO);
  }
  close(null);
}

void Daemon::disown() {
  if (!foreground_) close(readyPipe_);
}

void Daemon::ready() {
  if (foreground_) return;
  if (write(readyPipe_, "", 1) != 1)
    spdlog::warn("cannot report that the mount is ready: the parent process has exited");
  close(readyPipe_);
}

void Daemon::failed(const std::string& reason, bool isTemporary) {
  std::fprintf(stderr, "trainfs-client: %s\n", reason.c_str());
  std::fflush(nullptr);
  _exit(failureStatus(isTemporary));
}

}  // namespace trainfs::client
