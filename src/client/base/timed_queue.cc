#include "client/base/timed_queue.h"

#include <condition_variable>
#include <deque>
#include <list>
#include <utility>
#include <vector>

namespace trainfs::client {

class TimedQueue::Shared : public std::enable_shared_from_this<Shared> {
 public:
  Shared(Alarms& alarms, Limits limits, CompletesOn where)
      : alarms_(alarms), limits_(limits), where_(where) {}

  void submit(WorkerPool& pool, std::function<void()> work, Completion done) {
    MutexLock lock(mutex_);
    if (stopping_ || queued_.size() >= limits_.queued || !ensureServer(pool)) {
      lock.unlock();
      return done(End::kRefused);
    }
    queued_.push_back({std::move(work), std::move(done), Clock::now() + limits_.timeout});
    watch();
  }

  void stop(std::chrono::milliseconds timeout) {
    MutexLock lock(mutex_);
    stopping_ = true;
    ended_.wait_for(lock, timeout, [this]() REQUIRES(mutex_) { return servers_ == 0; });
    expire(Clock::time_point::max());
    completeFinished();
    while (completing_ != 0) ended_.wait(lock);
  }

 private:
  using Clock = std::chrono::steady_clock;
  struct Job {
    std::function<void()> work;
    Completion done;  // empty once it was called
    Clock::time_point deadline;
  };

  // A task of the pool serves jobs until none is left. So a job that expires while all threads hang
  // leaves nothing behind in the pool.
  bool ensureServer(WorkerPool& pool) REQUIRES(mutex_) {
    if (servers_ < limits_.threads && pool.submit([self = shared_from_this()] { self->serve(); }))
      ++servers_;
    return servers_ != 0;
  }

  void serve() {
    const MutexLock lock(mutex_);
    while (!queued_.empty()) runNext();
    if (--servers_ == 0 && stopping_) ended_.notify_all();
  }

  void runNext() REQUIRES(mutex_) {
    const auto job = running_.insert(running_.end(), std::move(queued_.front()));
    queued_.pop_front();
    job->deadline = Clock::now() + limits_.timeout;
    auto work = std::exchange(job->work, nullptr);
    mutex_.unlock();
    std::exchange(work, nullptr)();
    mutex_.lock();
    auto done = std::exchange(job->done, nullptr);
    running_.erase(job);
    if (!done) return;
    if (where_ == CompletesOn::kAnyThread)
      return complete([&] { std::exchange(done, nullptr)(End::kDone); });
    finished_.push_back(std::move(done));
    if (finished_.size() > 1 || stopping_) return;
    alarms_.after({}, [weak = weak_from_this()] {
      const auto self = weak.lock();
      if (!self) return;
      const MutexLock lock(self->mutex_);
      self->completeFinished();
    });
  }

  void completeFinished() REQUIRES(mutex_) {
    auto finished = std::exchange(finished_, {});
    complete([&] {
      for (auto& done : std::exchange(finished, {})) done(End::kDone);
    });
  }

  template <typename Calls>
  void complete(Calls calls) REQUIRES(mutex_) {
    ++completing_;
    mutex_.unlock();
    calls();
    mutex_.lock();
    if (--completing_ == 0 && stopping_) ended_.notify_all();
  }

  // One alarm serves all jobs, and none is set while the queue is idle.
  void watch() REQUIRES(mutex_) {
    if (std::exchange(watched_, true)) return;
    alarms_.after(limits_.timeout / 8, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->check();
    });
  }

  void check() {
    const MutexLock lock(mutex_);
    watched_ = false;
    if (stopping_) return;
    if (!queued_.empty() || !running_.empty()) watch();
    expire(Clock::now());
  }

  void expire(Clock::time_point now) REQUIRES(mutex_) {
    std::vector<Completion> late;
    std::vector<Job> refused;
    for (auto& job : running_)
      if (job.done && job.deadline <= now) late.push_back(std::exchange(job.done, nullptr));
    for (; !queued_.empty() && queued_.front().deadline <= now; queued_.pop_front())
      refused.push_back(std::move(queued_.front()));
    complete([&] {
      for (auto& done : std::exchange(late, {})) done(End::kLate);
      for (auto& job : std::exchange(refused, {})) job.done(End::kRefused);
    });
  }

  Alarms& alarms_;  // not used after stop()
  const Limits limits_;
  const CompletesOn where_;
  Mutex mutex_;
  std::condition_variable ended_;
  std::deque<Job> queued_ GUARDED_BY(mutex_);
  std::list<Job> running_ GUARDED_BY(mutex_);
  std::vector<Completion> finished_ GUARDED_BY(mutex_);  // they wait for the alarm thread
  size_t servers_ GUARDED_BY(mutex_) = 0;                // tasks in the pool
  size_t completing_ GUARDED_BY(mutex_) = 0;
  bool stopping_ GUARDED_BY(mutex_) = false, watched_ GUARDED_BY(mutex_) = false;
};

TimedQueue::TimedQueue(Alarms& alarms, Limits limits, CompletesOn where)
    : shared_(std::make_shared<Shared>(alarms, limits, where)), pool_(limits.threads) {}

void TimedQueue::submit(std::function<void()> work, Completion done) {
  shared_->submit(pool_, std::move(work), std::move(done));
}

void TimedQueue::stop(std::chrono::milliseconds timeout) {
  shared_->stop(timeout);
  pool_.abandon();
}

}  // namespace trainfs::client
