#include "backup/restic_process.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <string_view>
#include <thread>
#include <utility>

#include "trainfs/types.h"
#include "tree/failure.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kResticOutputBytesMax = 256 * kMiB, kResticLineBytesMax = 64 * kKiB;
constexpr std::chrono::seconds kResticInterruptTimeout{5};

std::vector<char*> execVectorOf(std::vector<std::string>& words) {
  std::vector<char*> pointers;
  for (auto& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  return pointers;
}

// Runs between fork() and exec(), so it must not allocate. `files` become 0, 1, 2, ...
[[noreturn]] void becomeRestic(pid_t parent, std::vector<int>& files, const char* directory,
                               char* const* arguments, char* const* environment) {
  constexpr int kCannotRun = 127;
  const int count = static_cast<int>(files.size());
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) _exit(kCannotRun);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  std::signal(SIGPIPE, SIG_DFL);
  for (int& file : files) file = fcntl(file, F_DUPFD, count);
  for (int i = 0; i < count; ++i)
    if (dup2(files[i], i) < 0) _exit(kCannotRun);
  closefrom(count);
  if (chdir(directory) == 0) execve(arguments[0], arguments, environment);
  _exit(kCannotRun);
}

// Closes the pipe at its end.
std::string readResticPipe(Descriptor& pipe) {
  std::string bytes(kResticLineBytesMax, '\0');
  const ssize_t count = TEMP_FAILURE_RETRY(read(*pipe, bytes.data(), bytes.size()));
  if (count <= 0) pipe = Descriptor();
  bytes.resize(std::max<ssize_t>(count, 0));
  return bytes;
}

}  // namespace

PipeEnds::PipeEnds() {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) failAt("create", "a pipe");
  reader = Descriptor(ends[0]);
  writer = Descriptor(ends[1]);
}

ResticProcess::ResticProcess(Launch launch, std::function<bool(const std::string&)> takeError)
    : takeError_(std::move(takeError)) {
  PipeEnds output;
  PipeEnds errors;
  const PipeEnds input;
  std::vector<int> files = {*input.reader, *output.writer, *errors.writer};
  files.insert(files.end(), launch.inherited.begin(), launch.inherited.end());
  const auto arguments = execVectorOf(launch.arguments);
  const auto environment = execVectorOf(launch.environment);
  std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the exit status
  const pid_t parent = getpid();
  pid_ = fork();
  if (pid_ < 0) failAt("run", launch.arguments[0]);
  if (pid_ == 0)
    becomeRestic(parent, files, launch.directory.c_str(), arguments.data(), environment.data());
  output_ = std::move(output.reader);
  errors_ = std::move(errors.reader);
}

ResticProcess::~ResticProcess() {
  if (pid_ < 0) return;
  takeError_ = nullptr;
  kill(pid_, SIGINT);
  if (finish(std::chrono::steady_clock::now() + kResticInterruptTimeout)) return;
  kill(pid_, SIGKILL);
  // A program that waits for a failed disk does not die.
  std::thread([pid = pid_] { TEMP_FAILURE_RETRY(waitpid(pid, nullptr, 0)); }).detach();
}

bool ResticProcess::await(int fd, short events, Deadline deadline) {
  constexpr int kPollMilliseconds = 250;
  while (!hasEnded() && (!deadline || std::chrono::steady_clock::now() < *deadline)) {
    std::array<pollfd, 3> watched = {
        {{*output_, POLLIN, 0}, {*errors_, POLLIN, 0}, {fd, events, 0}}};
    if (poll(watched.data(), watched.size(), deadline ? kPollMilliseconds : -1) <= 0) continue;
    if (watched[0].revents != 0)
      outputText_.append(readResticPipe(output_), 0, kResticOutputBytesMax - outputText_.size());
    if (watched[1].revents != 0) readErrors();
    if (watched[2].revents != 0) return true;
  }
  return false;
}

void ResticProcess::readErrors() {
  auto bytes = readResticPipe(errors_);
  if (!errors_) bytes = "\n";
  for (const char byte : bytes) {
    if (byte != '\n') {
      if (errorLine_.size() < kResticLineBytesMax) errorLine_ += byte;
      continue;
    }
    const auto line = std::exchange(errorLine_, {});
    if (takeError_ && !takeError_(line) && !std::exchange(isInterrupted_, true)) kill(pid_, SIGINT);
  }
}

std::optional<int> ResticProcess::finish(Deadline deadline) {
  await(-1, 0, deadline);
  if (!hasEnded()) return std::nullopt;
  int status = 0;
  const pid_t pid = std::exchange(pid_, -1);
  if (TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0) return EXIT_FAILURE;
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

}  // namespace trainfs::tfs
