#include "manager/core/movers.h"

#include <algorithm>
#include <cerrno>
#include <exception>

#include "client/client.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/logging.h"
#include "trainfs/process/server_process.h"

namespace trainfs::manager {
namespace {

constexpr Milliseconds kSessionIdleMax{2000}, kSessionEndWait{3000}, kSessionOpenWait{30'000};
constexpr Milliseconds kCancelPoll{100};
// Unused time up to this much is made up for, so that delays do not lower the rate.
constexpr Milliseconds kRateBurst{100};

}  // namespace

class Movers::Session {
 public:
  // The descriptors of short-circuit reads would hold on to the space of the old objects.
  Session(const ServerDirectory& directory, const std::string& name)
      : client_({.servers = directory.serversOf(0),
                 .fsname = directory.fsname(),
                 .clientName = name,
                 .keyring = directory.keyring()},
                {.localReads = false, .node = ownHostName()}) {
    client_.start(cache_);
  }
  ~Session() { client_.finish(kSessionEndWait); }
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  client::Client& client() { return client_; }

 private:
  client::NoUpperCache cache_;
  client::Client client_;
};

Movers::Movers(Options options, ServerDirectory& directory, Counters& counters)
    : options_(std::move(options)), directory_(directory), counters_(counters) {
  for (uint32_t i = 0; i < options_.count; ++i) threads_.emplace_back([this] { work(); });
}

Movers::~Movers() {
  {
    const std::lock_guard lock(mutex_);
    stop_.raise();
  }
  queued_.notify_all();
  for (auto& thread : threads_) thread.join();
}

void Movers::enqueue(std::shared_ptr<MoveOwner> owner, uint64_t ticket,
                     client::MoveRequest request) {
  const std::lock_guard lock(mutex_);
  tasks_.push_back({std::move(owner), ticket, std::move(request)});
  queued_.notify_one();
}

MoveOwner::Finished Movers::takeFinished(MoveOwner& owner, Milliseconds timeout) {
  std::unique_lock lock(mutex_);
  finished_.wait_for(lock, timeout, [&] { return !owner.finished.empty(); });
  return std::exchange(owner.finished, {});
}

void Movers::cancel(MoveOwner& owner) {
  const std::lock_guard lock(mutex_);
  owner.cancelled = true;
  std::erase_if(tasks_, [&](const Task& task) { return task.owner.get() == &owner; });
}

void Movers::work() {
  const auto isNeeded = [this] { return stop_.isRaised() || !tasks_.empty(); };
  for (std::unique_lock lock(mutex_); !stop_.isRaised();) {
    if (tasks_.empty()) {
      if (!session_) {
        queued_.wait(lock, isNeeded);
      } else if (!queued_.wait_for(lock, kSessionIdleMax, isNeeded) && session_.use_count() == 1) {
        auto idle = std::move(session_);
        lock.unlock();
        idle = nullptr;
        lock.lock();
      }
      continue;
    }
    const Task task = std::move(tasks_.front());
    tasks_.pop_front();
    client::MoveResult result;
    try {
      if (!session_) session_ = std::make_shared<Session>(directory_, options_.clientName);
    } catch (const std::exception& error) {
      result = {EIO, std::string("cannot start the client: ") + error.what()};
    }
    if (const auto session = session_) {
      lock.unlock();
      result = move(task, *session);
      lock.lock();
    }
    task.owner->finished.emplace_back(task.ticket, std::move(result));
    finished_.notify_all();
  }
}

client::MoveResult Movers::move(const Task& task, Session& session) {
  MoveOwner& owner = *task.owner;
  const auto isWanted = [&] { return !stop_.isRaised() && !owner.cancelled; };
  const auto deadline = Clock::now() + kSessionOpenWait;
  while (const auto missing = session.client().mds().waitForSession(kCancelPoll)) {
    if (!isWanted()) return {EINTR, "the move was cancelled"};
    if (Clock::now() >= deadline) return {ENOTCONN, "cannot open a session: " + missing->reasons};
    if (missing->denied) stop_.sleep(kCancelPoll);
  }

  uint64_t paced = 0;
  const auto pace = [&](uint64_t bytes, bool urgent) {
    if (bytes == 0) return isWanted();
    const auto start = reserve(bytes);
    while (!urgent && isWanted() && Clock::now() < start)
      stop_.sleep(std::min(kCancelPoll, std::chrono::ceil<Milliseconds>(start - Clock::now())));
    paced += bytes;
    owner.bytesInFlight += bytes;
    return isWanted();
  };
  ++counters_.movesRunning;
  auto request = task.request;
  request.withClones = true;
  auto result = client::moveFile(session.client(), request, pace);
  --counters_.movesRunning;
  owner.bytesInFlight -= paced;

  const bool moved = result.error == 0 && !task.request.dryRun;
  const bool failed = result.error != 0 && result.error != EINTR && result.error != ESTALE;
  counters_.add(owner.policy, {.filesMoved = moved ? 1U : 0U,
                               .bytesCopied = result.bytesCopied,
                               .movesFailed = failed ? 1U : 0U});
  spdlog::debug("{}: inode {}: {}", owner.policy, task.request.inode.value,
                result.error == 0 ? "moved" : result.message);
  return result;
}

Clock::time_point Movers::reserve(uint64_t bytes) {
  const std::chrono::duration<double> cost(1.0 * bytes / bytesPerSecond_);
  const std::lock_guard lock(mutex_);
  const auto start = std::max(reservedUntil_, Clock::now() - kRateBurst);
  reservedUntil_ = start + std::chrono::duration_cast<Clock::duration>(cost);
  return start;
}

}  // namespace trainfs::manager
