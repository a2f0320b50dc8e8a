#include "client/activity/callers.h"

#include <algorithm>
#include <condition_variable>
#include <ctime>
#include <utility>

#include "trainfs/base/mutex.h"

namespace trainfs::client {
namespace {

constexpr size_t kLookupThreadsMax = 4;
constexpr std::chrono::microseconds kLookupWait{5000}, kLookupIsCurrentFor{500};
constexpr int64_t kLookupAgainFirstMs = 8, kLookupAgainMaxMs = 2000;
constexpr uint32_t kIdleReportsMax = 10;

std::atomic<uint64_t> lastTableId = 0;

int64_t coarseMilliseconds() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  return (now.tv_sec * 1000) + (now.tv_nsec / 1'000'000);
}

}  // namespace

struct Callers::Lookups {
  LookUp lookUp;
  Mutex mutex;
  std::condition_variable finished;
  std::vector<std::string> variables GUARDED_BY(mutex);
  size_t running GUARDED_BY(mutex) = 0;
  bool isStuck GUARDED_BY(mutex) = false;  // a wait has timed out, and no lookup has finished since
};

Callers::Callers(LookUp lookUp)
    : lookups_(std::make_shared<Lookups>()),
      id_(++lastTableId),
      pool_(kLookupThreadsMax, "job-lookup") {
  lookups_->lookUp = std::move(lookUp);
}

void Callers::setVariables(std::vector<std::string> variables) {
  const MutexLock lock(lookups_->mutex);
  lookups_->variables = std::move(variables);
}

CallerPtr Callers::obtain(int thread, uint32_t uid) {
  const uint64_t key = (uint64_t{uid} << 32) | static_cast<uint32_t>(thread);
  Shard& shard = shards_[static_cast<uint32_t>(thread) % kShards];
  std::unique_lock lock(shard.mutex);
  if (const auto found = shard.callers.find(key); found != shard.callers.end())
    return found->second;
  if (shard.callers.size() < (thread == 0 ? 2 : 1) * kCallersMax / kShards || (thread | uid) == 0)
    return shard.callers[key] = std::make_shared<Caller>(thread, uid);
  lock.unlock();
  return obtain(0, thread == 0 ? 0 : uid);
}

CallerPtr Callers::find(int thread, uint32_t uid, bool needsJob) {
  // Most requests come from the same thread as the one before.
  thread_local uint64_t lastTable = 0;
  thread_local CallerPtr last;
  if (lastTable != id_ || last->thread != thread || last->uid != uid) {
    last = obtain(thread, uid);
    lastTable = id_;
  }
  if (last->thread == 0) return last;
  const bool waits = needsJob && !last->isConfirmed_.load(std::memory_order_relaxed);
  if (waits || coarseMilliseconds() >= last->nextLookupMs_.load(std::memory_order_relaxed))
    lookUp(last, waits);
  return last;
}

void Callers::lookUp(const CallerPtr& caller, bool waits) {
  Lookups& lookups = *lookups_;
  MutexLock lock(lookups.mutex);
  if (waits) caller->isConfirmed_ = true;
  if (waits && CallEvent::Clock::now() - caller->lookedUpAt_ < kLookupIsCurrentFor) return;
  caller->nextLookupMs_ =
      coarseMilliseconds() +
      std::min(kLookupAgainFirstMs << (2 * std::min(caller->lookups_++, 8U)), kLookupAgainMaxMs);
  if (!caller->isLookupPending_)
    caller->isLookupPending_ =
        pool_.submit([shared = lookups_, caller] { serve(*shared, *caller); });
  if (!waits || (lookups.isStuck && lookups.running == kLookupThreadsMax)) return;
  if (!lookups.finished.wait_for(lock, kLookupWait, [&] { return !caller->isLookupPending_; }))
    lookups.isStuck = true;
}

void Callers::serve(Lookups& lookups, Caller& caller) {
  MutexLock lock(lookups.mutex);
  ++lookups.running;
  const auto variables = lookups.variables;
  lock.unlock();
  auto job = lookups.lookUp(caller.thread, caller.uid, variables);
  const bool isFound = job.has_value();
  if (isFound) caller.setJob(*std::move(job));
  lock.lock();
  --lookups.running;
  if (isFound) caller.lookedUpAt_ = CallEvent::Clock::now();
  caller.isLookupPending_ = lookups.isStuck = false;
  lookups.finished.notify_all();
}

void Callers::collect(const std::function<void(activity::JobUse)>& use) {
  std::vector<activity::JobUse> taken;
  for (Shard& shard : shards_) {
    std::unique_lock lock(shard.mutex);
    const uint32_t idleMax = shard.callers.size() > kCallersMax / kShards / 4 ? 0 : kIdleReportsMax;
    std::erase_if(shard.callers, [&](const auto& entry) {
      // First: a request that ends later would add to a caller that is no longer here.
      const bool isUnused = entry.second.use_count() == 1;
      Caller& caller = *entry.second;
      auto used = caller.take();
      caller.idleReports_ = used ? 0 : caller.idleReports_ + 1;
      if (used) taken.push_back(*std::move(used));
      return isUnused && caller.idleReports_ > idleMax;
    });
    lock.unlock();
    for (auto& each : taken) use(std::move(each));
    taken.clear();
  }
}

}  // namespace trainfs::client
