#include "retrying_mount.h"

#include <fcntl.h>
#include <sys/xattr.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <csignal>
#include <cstring>
#include <fstream>
#include <random>
#include <sstream>

#include "client_process.h"
#include "mounting/fstab.h"
#include "mounting/mount_guard.h"
#include "mounting/waiting_mounts.h"

namespace trainfs::mounting {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

// Each pause is random, from half of its limit to all of it. The limit doubles between these.
constexpr std::chrono::milliseconds kPauseFirst = 1s, kPauseMax = 20s;
constexpr auto kLogEvery = 10min;
constexpr timespec kLookEvery{.tv_sec = 0, .tv_nsec = 200'000'000};

// Empty if it does not exist. It sends no request to a mount at that path.
std::string realPath(const std::string& path) {
  std::string real(PATH_MAX, '\0');
  if (realpath(path.c_str(), real.data()) == nullptr) return {};
  real.resize(real.find('\0'));
  return real;
}

std::string canonicalPath(const std::string& path) {
  const std::string real = realPath(path);
  return real.empty() ? normalPath(path) : real;
}

std::optional<FstabLine> fstabLineOf(const std::string& mountPoint) {
  for (const FstabLine& line : readFstab())
    if (canonicalPath(line.mountPoint) == mountPoint) return line;
  return std::nullopt;
}

bool runsInMountUnit() {
  std::ifstream groups("/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);)
    if (line.ends_with(".mount")) return true;
  return false;
}

// systemd fails a mount unit, and all units that require it, if the helper exits without a mount.
// So it is better to wait in the foreground, if that neither times out nor delays the boot.
bool isAwaitedBySystemd(const std::string& mountPoint) {
  const auto line = fstabLineOf(mountPoint);
  return runsInMountUnit() && line && line->has("nofail") &&
         (line->has("x-systemd.mount-timeout=infinity") || line->has("x-systemd.mount-timeout=0"));
}

// A client answers this request without a server.
bool isServedAlready(const std::string& source, const std::string& mountPoint) {
  return mountTypeAt(mountPoint) == "fuse.trainfs" && mountSourceAt(mountPoint) == source &&
         getxattr(mountPoint.c_str(), "system.trainfs.features", nullptr, 0) >= 0;
}

bool mayNameRelativeFile(const std::string& argument) {
  for (const std::string_view name : {"key=", "log_file="})
    for (size_t at = 0; (at = argument.find(name, at)) != std::string::npos; at += name.size())
      if (argument[at + name.size()] != '/') return true;
  return argument == "--key";
}

std::string describeWaiting(const WaitingMount& other) {
  return "process " + std::to_string(other.pid) + " is already waiting to mount " + other.source +
         " at " + other.mountPoint;
}

int refuseSecondMount(const WaitingMount& other) {
  std::fprintf(stderr, "mount.trainfs: %s; end that with 'tfs client cancel' first\n",
               describeWaiting(other).c_str());
  return kMountFailure;
}

class RetryingMount {
 public:
  explicit RetryingMount(const MountRequest& request);
  int run();

 private:
  std::optional<int> claimOrLeave();
  int retry();
  Attempt attempt();
  std::optional<int> enterBackground();
  int finish(const Attempt& last);
  bool isCancelledAfterWait();
  void pause();
  void report(int priority, const std::string& text) const;
  void relay(int priority, const std::string& lines) const;

  const MountRequest& request_;
  std::string mountPoint_;
  const Clock::time_point deadline_;
  const bool wasMounted_;
  bool wantsBackground_ = false, isInBackground_ = false, isGuarded_ = false, isCancelled_ = false;
  std::chrono::milliseconds pauseLimit_ = kPauseFirst;
  sigset_t signals_{};
  WaitingClaim claim_;
  MountGuard guard_;
};

RetryingMount::RetryingMount(const MountRequest& request)
    : request_(request),
      mountPoint_(canonicalPath(request.mountPoint)),
      deadline_(Clock::now() + request.retry.retryTime()),
      wasMounted_(mountTypeAt(mountPoint_) == "fuse.trainfs") {
  // An automounter lets only its own process group mount, and its callers wait for the result.
  wantsBackground_ = request.retry.background.value_or(false) &&
                     mountTypeAt(mountPoint_) != "autofs" && !isAwaitedBySystemd(mountPoint_);
  sigemptyset(&signals_);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGCHLD}) sigaddset(&signals_, number);
  sigprocmask(SIG_BLOCK, &signals_, nullptr);
}

int RetryingMount::run() {
  if (const auto status = claimOrLeave()) return *status;
  return retry();
}

// Returns an exit status if this process must not mount. In the foreground, it waits for another
// helper to end, and then finds that helper's mount or takes its place.
std::optional<int> RetryingMount::claimOrLeave() {
  const auto retrySeconds = static_cast<uint64_t>(request_.retry.retryTime().count());
  for (bool isFirst = true;;) {
    const auto taken = claim_.take(request_.source, mountPoint_, retrySeconds);
    if (taken) return std::nullopt;
    if (taken.error() != Errno(EBUSY)) {
      report(LOG_WARNING, std::string("tfs will not show this mount while it waits: /run: ") +
                              std::strerror(taken.error().code()));
      return std::nullopt;
    }
    if (const auto other = findWaitingMount(mountPoint_)) {
      const bool givesUpSooner = wantsBackground_ && other->retrySeconds < retrySeconds;
      if (other->source != request_.source || givesUpSooner) return refuseSecondMount(*other);
      if (std::exchange(isFirst, false)) report(LOG_NOTICE, describeWaiting(*other));
      if (wantsBackground_) return 0;
    }
    if (isCancelledAfterWait() || Clock::now() >= deadline_) return kMountFailure;
  }
}

int RetryingMount::retry() {
  for (auto nextLog = Clock::now();;) {
    const Attempt last = attempt();
    if (!last.isTemporary || isCancelled_ || Clock::now() >= deadline_) return finish(last);
    claim_.publish(last.reason());
    if (Clock::now() >= nextLog) {
      report(LOG_WARNING,
             mountPoint_ + " is not mounted yet: " + last.reason() + "; retrying" +
                 (wantsBackground_ ? " in the background, see 'tfs client status'" : ""));
      nextLog = Clock::now() + kLogEvery;
    }
    if (wantsBackground_ && !isInBackground_) {
      if (const auto status = enterBackground()) return *status;
      claim_.publish(last.reason());
    }
    pause();
    if (!wasMounted_ && mountTypeAt(mountPoint_) == "fuse.trainfs")
      return finish({.messages = "another process has mounted at " + mountPoint_ + "\n"});
    if (isCancelled_) return finish(last);
  }
}

Attempt RetryingMount::attempt() {
  const std::string real = realPath(mountPoint_);
  // As in nfs(5), so that nested mounts work in any order.
  if (real.empty() && errno == ENOENT && request_.retry.background.value_or(false))
    return {.isTemporary = true, .messages = "the mount point does not exist\n"};
  const bool hasLostCover = guard_.hasCover() && !isCovered(mountPoint_);
  if (!real.empty() && (!std::exchange(isGuarded_, true) || hasLostCover)) {
    mountPoint_ = real;
    if (const auto wrong = guard_.raise(mountPoint_); !wrong.empty())
      report(LOG_WARNING, "cannot keep writes out of " + mountPoint_ + ": " + wrong);
  }
  auto arguments = request_.forClient;
  arguments.at(request_.mountPointIndex) = mountPoint_;
  return attemptMount(arguments, [this] { return isCancelledAfterWait(); });
}

// Returns an exit status in the parent.
std::optional<int> RetryingMount::enterBackground() {
  const pid_t child = fork();
  if (child > 0) return 0;
  if (child < 0)
    return finish({.status = kMountSystemError,
                   .messages = std::string("mount.trainfs: fork: ") + std::strerror(errno) + "\n"});
  setsid();
  // The caller's directory would stay busy.
  if (std::ranges::none_of(request_.forClient, mayNameRelativeFile)) (void)!chdir("/");
  const Descriptor null(open("/dev/null", O_RDWR | O_CLOEXEC));
  for (const int number : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) dup2(*null, number);
  openlog("mount.trainfs", LOG_PID, LOG_DAEMON);
  isInBackground_ = true;
  return std::nullopt;
}

int RetryingMount::finish(const Attempt& last) {
  if (last.status == 0) {
    relay(LOG_WARNING, last.messages);
    if (isInBackground_) report(LOG_NOTICE, "mounted " + request_.source + " at " + mountPoint_);
    // A mount point of fstab keeps the flag for the next boot.
    if (!fstabLineOf(mountPoint_)) guard_.clearFlag();
  } else if (isCancelled_) {
    report(LOG_NOTICE, "the mount at " + mountPoint_ + " was cancelled");
    removeCover(mountPoint_);  // systemd cannot stop a unit while something is mounted
  } else {
    relay(LOG_ERR, last.messages);
    if (last.isTemporary) report(LOG_ERR, "giving up on " + mountPoint_ + "; see the option retry");
    // systemd would take the cover for the mount, and start the units that require it.
    if (runsInMountUnit())
      removeCover(mountPoint_);
    else if (guard_.hasCover())
      guard_.raise(mountPoint_);  // The client may have removed it.
  }
  if (last.status != 0 && guard_.hasSetFlag())
    report(LOG_NOTICE,
           mountPoint_ + " stays immutable, so that writes fail; 'chattr -i' ends that");
  if (last.status != 0 && isCovered(mountPoint_))
    report(LOG_NOTICE, mountPoint_ + " stays covered, so that writes fail; 'umount' ends that");
  claim_.release();
  return last.status;
}

bool RetryingMount::isCancelledAfterWait() {
  const int number = sigtimedwait(&signals_, nullptr, &kLookEvery);
  // A hangup is for the terminal, and `pkill -HUP` for reopening logs.
  const bool isStop =
      number == SIGTERM || number == SIGINT || (number == SIGHUP && !isInBackground_);
  isCancelled_ |= isStop || claim_.isCancelled();
  return isCancelled_;
}

void RetryingMount::pause() {
  std::random_device random;
  const std::chrono::milliseconds length(
      std::uniform_int_distribution(pauseLimit_.count() / 2, pauseLimit_.count())(random));
  pauseLimit_ = std::min(pauseLimit_ * 2, kPauseMax);
  const auto end = std::min<Clock::time_point>(Clock::now() + length, deadline_);
  while (Clock::now() < end)
    if (isCancelledAfterWait()) return;
}

void RetryingMount::report(int priority, const std::string& text) const {
  relay(priority, (isInBackground_ ? "" : "mount.trainfs: ") + text + "\n");
}

void RetryingMount::relay(int priority, const std::string& lines) const {
  if (!isInBackground_) return (void)std::fputs(lines.c_str(), stderr);
  std::istringstream stream(lines);
  for (std::string line; std::getline(stream, line);) syslog(priority, "%s", line.c_str());
}

}  // namespace

int mountWithRetries(const MountRequest& request) {
  // A mistake in the arguments must not change the mount point.
  auto check = request.forClient;
  check.emplace_back("--check");
  if (const int status = runClient(check); status != 0) return status;
  // During an outage, the client cannot compare the options. A later attempt would mount on top.
  if (isServedAlready(request.source, canonicalPath(request.mountPoint))) return mountOnce(request);
  close_range(STDERR_FILENO + 1, ~0U, 0);  // The caller's pipes and locks must not last for days.
  return RetryingMount(request).run();
}

int mountOnce(const MountRequest& request) {
  // Both would mount when the servers return.
  if (const auto other = findWaitingMount(canonicalPath(request.mountPoint)))
    return refuseSecondMount(*other);
  return runClient(request.forClient);
}

}  // namespace trainfs::mounting
