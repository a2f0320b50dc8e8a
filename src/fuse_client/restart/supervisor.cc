#include "fuse_client/restart/supervisor.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <thread>

#include "base/small_file.h"
#include "fuse_client/mount/abort_watch.h"
#include "fuse_client/restart/child_process.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {

namespace {

using namespace std::chrono_literals;

constexpr const char* kOomScoreFile = "/proc/self/oom_score_adj";

// So that `pgrep`, `pidof` and `pkill` find one trainfs-client per mount: the one that does the
// work.
void showAsSupervisor(std::span<char*> arguments, const std::string& mountPoint) {
  prctl(PR_SET_NAME, "trainfs-super");
  char* const begin = arguments.front();
  const auto room = static_cast<size_t>(arguments.back() + std::strlen(arguments.back()) - begin);
  std::memset(begin, 0, room);
  (std::string("trainfs-supervisor") + '\0' + mountPoint).copy(begin, room);
}

[[noreturn]] void exitLike(int status) {
  std::fflush(nullptr);
  if (!WIFSIGNALED(status)) _exit(WEXITSTATUS(status));
  const rlimit noCore{0, 0};
  setrlimit(RLIMIT_CORE, &noCore);
  signal(WTERMSIG(status), SIG_DFL);
  raise(WTERMSIG(status));
  _exit(1);
}

class Supervisor {
 public:
  Supervisor(ChildProcess first, ChildProcess::Command command, Descriptor signals,
             const MountOptions& options, Daemon& daemon)
      : command_(std::move(command)),
        signals_(std::move(signals)),
        options_(options),
        daemon_(daemon),
        client_(std::move(first)) {}

  [[noreturn]] void run();

 private:
  using Clock = ChildProcess::Clock;
  using Phase = ChildProcess::Phase;
  using Type = ChannelMessage::Type;

  static constexpr auto kTick = 200ms;        // how often the lifeline is checked
  static constexpr auto kThreadsEnd = 500ms;  // after the main thread; the rest are in the kernel
  static constexpr auto kStartMax = 30s;      // until a successor stands by
  static constexpr auto kHealthyAfter = 10s;  // a crash before that counts as one of a series
  static constexpr int kCrashesBeforeWariness = 3, kFailuresMax = 8;

  void wait();
  void takeSignals();
  void reap();
  void listenToClient();
  void listenToSuccessor();
  void noteServing(ChannelMessage& message);
  void startSuccessor(bool fromPath);
  void dropSuccessor(const std::string& reason);
  bool hasClientEnded();
  void replaceClient();
  void countFailure();
  bool isConnected() const;
  void abortMount();

  ChildProcess::Command command_;
  const Descriptor signals_;
  const MountOptions& options_;
  Daemon& daemon_;
  std::optional<ChildProcess> client_, successor_;
  MountDescriptors mount_;
  Descriptor provenProgram_;  // of the last client that has served
  bool isMounted_ = false, isStopping_ = false;
  int crashes_ = 0;   // in a series
  int failures_ = 0;  // successors in a row that did not get to serve
  Clock::time_point nextStart_;
};

void Supervisor::run() {
  for (;;) {
    wait();
    takeSignals();
    reap();
    if (client_) listenToClient();
    if (successor_) listenToSuccessor();
    if (client_ && hasClientEnded()) replaceClient();
    if (client_) continue;
    if (failures_ >= kFailuresMax || (failures_ != 0 && isStopping_)) {
      spdlog::error("no client can take over {}; unmount it and mount it again",
                    options_.mountPoint);
      abortMount();
      _exit(1);
    }
    // The installed program may be what fails, or it may have been removed.
    if (!successor_ && Clock::now() >= nextStart_) startSuccessor(failures_ % 2 == 0);
    if (!successor_ || successor_->phase != Phase::kStandingBy) continue;
    client_ = std::exchange(successor_, std::nullopt);
    client_->phase = Phase::kTakingOver;
    client_->channel.send(crashes_ >= kCrashesBeforeWariness ? Type::kGoWarily : Type::kGo);
  }
}

void Supervisor::wait() {
  const auto listenTo = [](const std::optional<ChildProcess>& child) {
    return pollfd{child && !child->hasHungUp ? child->channel.descriptor() : -1, POLLIN, 0};
  };
  std::array waiting{pollfd{*signals_, POLLIN, 0}, listenTo(client_), listenTo(successor_)};
  poll(waiting.data(), waiting.size(), static_cast<int>(kTick.count()));
  if (client_ && (waiting[1].revents & POLLHUP) != 0) client_->hasHungUp = true;
  if (successor_ && (waiting[2].revents & POLLHUP) != 0) successor_->hasHungUp = true;
}

void Supervisor::takeSignals() {
  signalfd_siginfo got{};
  while (read(*signals_, &got, sizeof got) == sizeof got) {
    const auto number = static_cast<int>(got.ssi_signo);
    if (number == SIGCHLD) continue;
    if (number == SIGHUP && isMounted_ && !options_.logFile.empty()) logTo(options_.logFile);
    isStopping_ |= number == SIGTERM || number == SIGINT;
    if (client_ && !client_->status) kill(client_->pid, number);
  }
}

void Supervisor::reap() {
  int status = 0;
  for (pid_t pid = 0; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
    for (auto* child : {&client_, &successor_})
      if (*child && (*child)->pid == pid) (*child)->status = status;
}

void Supervisor::listenToClient() {
  while (auto message = client_->channel.receive(0ms)) {
    if (message->type == Type::kServing) noteServing(*message);
    if (message->type == Type::kPrepare && !successor_) startSuccessor(true);
    if (message->type == Type::kCancel || message->type == Type::kEnding) dropSuccessor({});
    if (message->type == Type::kLeaving) client_->phase = Phase::kLeaving;
    if (message->type == Type::kFailed) client_->failure = message->text;
    if (message->type != Type::kEnding) continue;
    client_->phase = Phase::kEnding;
    mount_.device = Descriptor();
  }
}

void Supervisor::noteServing(ChannelMessage& message) {
  client_->phase = Phase::kServing;
  client_->startedAt = Clock::now();
  provenProgram_ = std::move(client_->program);
  failures_ = 0;
  if (isStopping_ && !client_->status) kill(client_->pid, SIGTERM);
  if (std::exchange(isMounted_, true)) return;
  mount_ = MountDescriptors::from(message);
  if (!options_.logFile.empty()) logTo(options_.logFile);
  daemon_.detach(options_.logFile);
  if (auto wrong = mount_.abort ? startAbortWatch(mount_.abort) : ""; !wrong.empty())
    spdlog::warn("processes that use the mount may hang if the supervisor is killed: {}", wrong);
  daemon_.ready();
}

void Supervisor::startSuccessor(bool fromPath) {
  command_.file = fromPath ? -1 : *provenProgram_;
  try {
    successor_ = ChildProcess::spawn(command_);
  } catch (const std::system_error& error) {
    return dropSuccessor(std::string("cannot start a process: ") + error.what());
  }
  MountDescriptors::send(successor_->channel, Type::kInherit, successor_->lifeline->descriptor(),
                         *mount_.abort, *mount_.device, *mount_.records);
}

void Supervisor::listenToSuccessor() {
  while (auto message = successor_->channel.receive(0ms)) {
    if (message->type == Type::kFailed) return dropSuccessor(message->text);
    if (message->type != Type::kStandingBy) continue;
    successor_->phase = Phase::kStandingBy;
    if (client_) client_->channel.send(Type::kStandingBy);
  }
  if (successor_->status)
    dropSuccessor(fmt::format("{} {} instead of taking over; it may be too old, or lack a library",
                              command_.path, successor_->howItEnded()));
  else if (successor_->phase == Phase::kStarting &&
           Clock::now() > successor_->startedAt + kStartMax)
    dropSuccessor(fmt::format("{} did not start within {} s", command_.path, kStartMax.count()));
}

// Without a reason, it is not wanted any more.
void Supervisor::dropSuccessor(const std::string& reason) {
  if (successor_ && !successor_->status) kill(successor_->pid, SIGKILL);
  successor_.reset();
  if (reason.empty()) return;
  if (client_) return (void)client_->channel.send(Type::kFailed, reason);
  spdlog::error("{}", reason);
  countFailure();
}

// A successor must not look at the records while a thread of its predecessor may still read a
// request. One that hands over has stopped those threads.
bool Supervisor::hasClientEnded() {
  if (client_->status) return true;
  const bool isLeaving = client_->phase == Phase::kLeaving;
  if (!client_->lifeline->isCut(isLeaving ? kTick : 0ms)) return false;
  for (const auto until = Clock::now() + kThreadsEnd;
       !isLeaving && !client_->status && Clock::now() < until; reap())
    std::this_thread::sleep_for(1ms);
  return true;
}

void Supervisor::replaceClient() {
  listenToClient();  // for its last words
  // Until kEnding, the records may have unsent changes, even if the mount is gone.
  if (!mount_.device || (!isConnected() && crashes_ >= kFailuresMax)) {
    abortMount();
    int status = client_->status.value_or(SIGKILL);
    if (!client_->status) waitpid(client_->pid, &status, 0);
    exitLike(status);
  }
  const ChildProcess ended = *std::exchange(client_, std::nullopt);
  if (ended.phase == Phase::kLeaving) return;
  if (ended.phase != Phase::kServing) {
    spdlog::error("the client that was to take over {} {}{}", options_.mountPoint,
                  ended.howItEnded(), ended.failure.empty() ? "" : ": " + ended.failure);
    return countFailure();
  }
  spdlog::error("the client of {} (process {}) {}; starting a new one", options_.mountPoint,
                ended.pid, ended.howItEnded());
  const bool wasYoung = Clock::now() - ended.startedAt < kHealthyAfter;
  crashes_ = (wasYoung ? crashes_ : 0) + (ended.wasKilled() ? 0 : 1);
  nextStart_ = Clock::now() + (crashes_ > kCrashesBeforeWariness ? 1s : 0s);
}

// All attempts together take about half a minute.
void Supervisor::countFailure() {
  ++failures_;
  nextStart_ = Clock::now() + (failures_ < 3 ? 0s : 1s * (1 << (failures_ - 3)));
}

// False also for a mount that is not there yet, that is ending, or that cannot be restarted.
bool Supervisor::isConnected() const {
  pollfd connection{.fd = *mount_.device, .events = 0, .revents = 0};
  return mount_.device && poll(&connection, 1, 0) == 0;
}

void Supervisor::abortMount() {
  if (mount_.abort) abortConnection(mount_.abort);
  mount_.device = Descriptor();
}

}  // namespace

Descriptor blockClientSignals(bool withChildren) {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2}) sigaddset(&signals, number);
  if (withChildren) sigaddset(&signals, SIGCHLD);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  signal(SIGPIPE, SIG_IGN);
  return Descriptor(signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK));
}

SupervisorLink superviseFromHere(std::span<char*> arguments, const MountOptions& options,
                                 Daemon& daemon) {
  signal(SIGCHLD, SIG_DFL);  // If it were ignored, there would be no exit status.
  Descriptor signals = blockClientSignals(true);
  ChildProcess first;
  try {
    first = ChildProcess::fork();
  } catch (const std::system_error& error) {
    daemon.failed(error.what());
  }
  if (first.pid == 0) {
    daemon.disown();
    first.lifeline->hold();
    return {std::move(first.channel), std::move(first.lifeline)};
  }
  first.program = Descriptor(open("/proc/self/exe", O_PATH | O_CLOEXEC));
  std::error_code ignored;
  ChildProcess::Command command{.path = std::filesystem::read_symlink("/proc/self/exe", ignored),
                                .arguments = {arguments.begin(), arguments.end()},
                                .oomScore = firstLineOf(kOomScoreFile)};
  std::ofstream(kOomScoreFile) << "-1000";
  showAsSupervisor(arguments, options.mountPoint);
  Supervisor(std::move(first), std::move(command), std::move(signals), options, daemon).run();
}

}  // namespace trainfs::client
