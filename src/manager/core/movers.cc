#include "manager/core/movers.h"

#include <algorithm>
#include <cerrno>
#include <exception>
#include <system_error>

#include "base/usable_cpus.h"
#include "client/client.h"
#include "client/memory_cache/usable_memory.h"
#include "client/unmount.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/logging.h"
#include "trainfs/process/server_process.h"

namespace trainfs::manager {
namespace {

constexpr Milliseconds kSessionIdleMax{2000}, kSessionEndWait{3000}, kSessionOpenWait{30'000};
constexpr Milliseconds kCancelPoll{100};
// Unused time up to this much is made up for, so that delays do not lower the rate.
constexpr Milliseconds kRateBurst{100};
// A move waits this long for the OSTs that the MDS has chosen. The time doubles with each attempt.
constexpr Milliseconds kTargetWaitFirst{2000};
constexpr uint32_t kTargetWaitDoublingsMax = 3;

}  // namespace

class Movers::Session {
 public:
  // The descriptors of short-circuit reads would hold on to the space of the old objects.
  Session(const ServerDirectory& directory, const std::string& name)
      : client_({.servers = directory.serversOf(0),
                 .fsname = directory.fsname(),
                 .clientName = name,
                 .keyring = directory.keyring()},
                {.localReads = false,
                 .node = ownHostName(),
                 .threads = std::min(usableCpus() / 2, 16U)}) {
    client_.start(cache_);
  }
  ~Session() { endSessions(client_, kSessionEndWait); }
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  client::Client& client() { return client_; }

 private:
  client::NoUpperCache cache_;
  client::Client client_;
};

Movers::Movers(Options options, ServerDirectory& directory, Counters& counters)
    : options_(std::move(options)),
      threadsMax_(options_.count.value_or(
          moversThatFit(client::usableMemoryBytes(), client::kMoveBufferBytes))),
      directory_(directory),
      counters_(counters) {
  const MutexLock lock(mutex_);
  threads_.emplace_back([this] { work(); });
}

Movers::~Movers() {
  std::vector<std::thread> threads;
  {
    const MutexLock lock(mutex_);
    stop_.raise();
    threads.swap(threads_);
  }
  queued_.notify_all();
  for (auto& thread : threads) thread.join();
}

void Movers::enqueue(Task task) {
  const MutexLock lock(mutex_);
  tasks_.push_back(std::move(task));
  queued_.notify_one();
}

MoveOwner::Finished Movers::takeFinished(MoveOwner& owner, Milliseconds timeout) {
  MutexLock lock(mutex_);
  finished_.wait_for(lock, timeout, [&] { return !owner.finished.empty(); });
  return std::exchange(owner.finished, {});
}

void Movers::dropQueued(MoveOwner& owner) {
  const MutexLock lock(mutex_);
  tasks_.remove_if([&](const Task& task) {
    if (task.owner.get() != &owner) return false;
    owner.finished.emplace_back(task.ticket, client::MoveResult{EINTR, "the move was cancelled"});
    return true;
  });
}

void Movers::cancel(MoveOwner& owner) {
  owner.cancelled = true;
  dropQueued(owner);
}

// The oldest task whose OSTs have room for it. Under a low total rate, further moves would only
// make each of them take longer.
std::optional<Movers::Task> Movers::takeTask() {
  if (const uint64_t totalRate = bytesPerSecond_;
      !options_.count && totalRate != 0 &&
      busyThreads_ >= std::max<uint64_t>(totalRate / kMiB, kMovesPerOst))
    return std::nullopt;
  for (auto next = tasks_.begin(); next != tasks_.end(); ++next) {
    if (!options_.count && (!reading_.areBelow(next->load.sources, kMovesPerOst) ||
                            !writing_.areBelow(next->load.targets, kMovesPerOst)))
      continue;
    // No smaller task may overtake it, or an encoding could wait for ever.
    if (!options_.count && busyThreads_ >= kMovesPerOst &&
        bufferBytes_ + bufferBytesOf(*next) > threadsMax_ * client::kMoveBufferBytes)
      return std::nullopt;
    Task task = std::move(*next);
    tasks_.erase(next);
    bufferBytes_ += bufferBytesOf(task);
    reading_.add(task.load.sources);
    writing_.add(task.load.targets);
    return task;
  }
  return std::nullopt;
}

// One thread stays free for the next task, as far as the limit allows.
void Movers::wakeAnother() {
  if (busyThreads_ < threads_.size()) return queued_.notify_one();
  if (threads_.size() >= threadsMax_) return;
  try {
    threads_.emplace_back([this] { work(); });
  } catch (const std::system_error& error) {
    spdlog::debug("cannot start another mover: {}", error.what());
  }
}

void Movers::work() {
  MutexLock lock(mutex_);
  while (!stop_.isRaised()) {
    auto task = takeTask();
    if (!task) {
      if (!session_) {
        queued_.wait(lock);
      } else if (queued_.wait_for(lock, kSessionIdleMax) == std::cv_status::timeout &&
                 tasks_.empty() && session_.use_count() == 1) {
        auto idle = std::move(session_);
        lock.unlock();
        idle = nullptr;
        lock.lock();
      }
      continue;
    }
    ++busyThreads_;
    wakeAnother();
    std::optional<client::MoveResult> result;
    try {
      if (!session_) session_ = std::make_shared<Session>(directory_, options_.clientName);
    } catch (const std::exception& error) {
      result = {EIO, std::string("cannot start the client: ") + error.what()};
    }
    if (const auto session = session_) {
      lock.unlock();
      result = move(*task, *session);
      lock.lock();
    }
    --busyThreads_;
    bufferBytes_ -= bufferBytesOf(*task);
    reading_.remove(task->load.sources);
    writing_.remove(task->load.targets);
    if (result)
      task->owner->finished.emplace_back(task->ticket, *std::move(result));
    else
      tasks_.push_front(*std::move(task));
    finished_.notify_all();
  }
}

// False: the OSTs stay busy, so the MDS should choose again. A slow OST would otherwise collect all
// movers, and the slots of their sources.
bool Movers::awaitTargets(Task& task, const OstShares& targets) {
  const auto deadline =
      Clock::now() +
      (kTargetWaitFirst * (1U << std::min(task.busyTargets, kTargetWaitDoublingsMax)));
  MutexLock lock(mutex_);
  writing_.remove(std::exchange(task.load.targets, {}));
  while (!options_.count && !writing_.areBelow(targets, kMovesPerOst)) {
    if (!isWanted(task) || Clock::now() >= deadline) return false;
    finished_.wait_for(lock, kCancelPoll);
  }
  writing_.add(targets);
  task.load.targets = targets;
  return true;
}

std::optional<client::MoveResult> Movers::move(Task& task, Session& session) {
  MoveOwner& owner = *task.owner;
  const auto deadline = Clock::now() + kSessionOpenWait;
  while (const auto missing = session.client().mds().waitForSession(kCancelPoll)) {
    if (!isWanted(task)) return client::MoveResult{EINTR, "the move was cancelled"};
    if (Clock::now() >= deadline)
      return client::MoveResult{ENOTCONN, "cannot open a session: " + missing->reasons};
    if (missing->denied) stop_.sleep(kCancelPoll);
  }

  uint64_t paced = 0;
  const auto pace = [&](uint64_t bytes, bool urgent) {
    if (bytes == 0) return isWanted(task);
    const auto start = reserve(task.load, bytes);
    while (!urgent && isWanted(task) && Clock::now() < start)
      stop_.sleep(std::min(kCancelPoll, std::chrono::ceil<Milliseconds>(start - Clock::now())));
    paced += bytes;
    owner.bytesInFlight += bytes;
    return isWanted(task);
  };
  auto request = task.request;
  request.withClones = true;
  bool hasTargets = true;
  if (task.load.targets.empty())
    request.mayCopy = [&](const Layout& target, uint64_t sizeBytes) {
      --counters_.movesRunning;
      hasTargets = awaitTargets(task, writeSharesOf(target, sizeBytes, *task.chains));
      ++counters_.movesRunning;
      return hasTargets;
    };
  ++counters_.movesRunning;
  auto result = client::moveFile(session.client(), request, pace);
  --counters_.movesRunning;
  owner.bytesInFlight -= paced;
  if (!hasTargets && isWanted(task)) {
    ++task.busyTargets;
    counters_.add(owner.policy, {.bytesCopied = result.bytesCopied});
    return std::nullopt;
  }

  const bool moved = result.error == 0 && !task.request.dryRun;
  const bool failed = result.error != 0 && result.error != EINTR && result.error != ESTALE;
  counters_.add(owner.policy, {.filesMoved = moved ? 1U : 0U,
                               .bytesCopied = result.bytesCopied,
                               .movesFailed = failed ? 1U : 0U});
  spdlog::debug("{}: inode {}: {}", owner.policy, task.request.inode.value,
                result.error == 0 ? "moved" : result.message);
  return result;
}

Clock::time_point Movers::reserve(const MoveLoad& load, uint64_t bytes) {
  const uint64_t totalRate = bytesPerSecond_;
  const auto earliest = Clock::now() - kRateBurst;
  const MutexLock lock(mutex_);
  if (totalRate == 0)
    return std::max(readPace_.reserve(load.sources, bytes, kMoveRateDefault * kMiB, earliest),
                    writePace_.reserve(load.targets, bytes, kMoveRateDefault * kMiB, earliest));
  const std::chrono::duration<double> cost(1.0 * bytes / totalRate);
  const auto start = std::max(reservedUntil_, earliest);
  reservedUntil_ = start + std::chrono::duration_cast<Clock::duration>(cost);
  return start;
}

}  // namespace trainfs::manager
