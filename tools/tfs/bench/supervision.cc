#include "tfs/bench/supervision.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <csignal>
#include <cstring>
#include <future>
#include <string_view>
#include <thread>
#include <vector>

namespace trainfs::tfs::bench {
namespace {

constexpr unsigned kCleanUpSeconds = 25;  // Slurm sends SIGKILL after 30
constexpr std::chrono::milliseconds kWatchInterval{20};
constexpr std::chrono::seconds kCancelWait{2};

std::atomic<int> signalCaught = 0;

// It has a thread of its own, because a handler would not run on a thread that waits for a lock in
// the kernel. An unlink does so behind an fsync that hangs, and only the exit ends that fsync.
void awaitSignals(sigset_t signals) {
  constexpr std::string_view kText =
      "tfs bench: timed out: the file system does not respond; see 'tfs health'. The next run "
      "removes any files that are left.\n";
  for (int signal = 0; sigwait(&signals, &signal) != 0 || signal != SIGALRM;) {
    // srun can pass on a signal that its tasks have got already, so a second one changes nothing.
    int none = 0;
    if (signalCaught.compare_exchange_strong(none, signal)) alarm(kCleanUpSeconds);
  }
  (void)!write(STDERR_FILENO, kText.data(), kText.size());
  _exit(ETIMEDOUT);
}

}  // namespace

Instant after(double seconds, Instant start) {
  return start +
         std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(seconds));
}

double secondsSince(Instant start) {
  return std::chrono::duration<double>(Clock::now() - start).count();
}

// A signal that is ignored, as under nohup(1), stays so.
void superviseProcess(double seconds) {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGALRM);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
    struct sigaction action{};
    sigaction(signal, nullptr, &action);
    if (action.sa_handler != SIG_IGN) sigaddset(&signals, signal);
  }
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::thread(awaitSignals, signals).detach();
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);
  moveProcessDeadline(seconds);
}

void moveProcessDeadline(double seconds) {
  if (signalCaught == 0) alarm(static_cast<unsigned>(std::ceil(seconds)));
}

int caughtSignal() {
  return signalCaught;
}

void dieOfCaughtSignal() {
  const int signal = signalCaught;
  if (signal == 0) return;
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, signal);
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  std::raise(signal);
}

void throwIfSignalled() {
  if (const int signal = signalCaught; signal != 0)
    throw Failure(EINTR, std::string("stopped by SIG") + sigabbrev_np(signal));
}

Failure systemFailure(const std::string& what, int code) {
  return {code, "cannot " + what + ": " + std::strerror(code)};
}

void Cancellation::check() const {
  if (*flag_) throw Failure(ECANCELED, "cancelled");
}

bool runUntil(Instant deadline, const std::function<void()>& watch,
              std::function<void(const Cancellation&)> work) {
  const Cancellation cancelled;
  std::packaged_task<void()> task([work = std::move(work), cancelled] { work(cancelled); });
  auto done = task.get_future();
  std::thread(std::move(task)).detach();
  try {
    while (done.wait_for(kWatchInterval) != std::future_status::ready) {
      watch();
      if (Clock::now() < deadline) continue;
      cancelled.set();
      return false;
    }
  } catch (const Failure&) {
    // It must not create files while the caller removes them.
    cancelled.set();
    done.wait_for(kCancelWait);
    throw;
  }
  done.get();
  return true;
}

void onThreads(size_t count, const std::function<void(size_t)>& work) {
  std::vector<std::future<void>> threads;
  for (size_t i = 0; i < count; ++i) threads.push_back(std::async(std::launch::async, work, i));
  for (auto& thread : threads) thread.get();
}

}  // namespace trainfs::tfs::bench
