#include "client/base/thread_pool.h"

#include <pthread.h>

#include <condition_variable>
#include <deque>
#include <list>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace trainfs::client {

class ThreadPool::Shared : public std::enable_shared_from_this<Shared> {
 public:
  Shared(const char* threadName, Alarms* alarms, Limits limits, CompletesOn where)
      : threadName_(threadName), alarms_(alarms), limits_(limits), where_(where) {}

  bool submit(std::function<void()> work, Completion done) {
    MutexLock lock(mutex_);
    if (stopping_ || queued_.size() >= limits_.queued || !ensureThread()) {
      lock.unlock();
      done(End::kRefused);
      return false;
    }
    queued_.push_back({std::move(work), std::move(done), Clock::now() + limits_.timeout});
    watch();
    lock.unlock();
    work_.notify_one();
    return true;
  }

  void stop(std::optional<std::chrono::milliseconds> timeout) {
    MutexLock lock(mutex_);
    stopping_ = true;
    work_.notify_all();
    if (timeout)
      ended_.wait_for(lock, *timeout, [this]() REQUIRES(mutex_) { return threads_ == 0; });
    while (!timeout && threads_ != 0) ended_.wait(lock);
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

  bool ensureThread() REQUIRES(mutex_) {
    if (queued_.size() < idle_ || threads_ == limits_.threads) return true;
    try {
      std::thread([self = shared_from_this()] { self->serve(); }).detach();
    } catch (const std::system_error&) {
      return threads_ != 0;
    }
    ++threads_;
    return true;
  }

  void serve() {
    if (threadName_ != nullptr) pthread_setname_np(pthread_self(), threadName_);
    MutexLock lock(mutex_);
    for (;;) {
      ++idle_;
      while (!stopping_ && queued_.empty()) work_.wait(lock);
      --idle_;
      if (queued_.empty()) break;
      runNext();
    }
    --threads_;
    ended_.notify_all();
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
    alarms_->after({}, [weak = weak_from_this()] {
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
    if (alarms_ == nullptr || std::exchange(watched_, true)) return;
    alarms_->after(limits_.timeout / 8, [weak = weak_from_this()] {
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

  const char* const threadName_;  // null: the threads inherit it
  Alarms* const alarms_;          // null: there are no timeouts; not used after stop()
  const Limits limits_;
  const CompletesOn where_;
  Mutex mutex_;
  std::condition_variable work_, ended_;
  std::deque<Job> queued_ GUARDED_BY(mutex_);
  std::list<Job> running_ GUARDED_BY(mutex_);
  std::vector<Completion> finished_ GUARDED_BY(mutex_);  // they wait for the alarm thread
  size_t threads_ GUARDED_BY(mutex_) = 0, idle_ GUARDED_BY(mutex_) = 0;
  size_t completing_ GUARDED_BY(mutex_) = 0;
  bool stopping_ GUARDED_BY(mutex_) = false, watched_ GUARDED_BY(mutex_) = false;
};

ThreadPool::ThreadPool(Alarms& alarms, Limits limits, CompletesOn where)
    : shared_(std::make_shared<Shared>(nullptr, &alarms, limits, where)) {}

ThreadPool::ThreadPool(const char* threadName, size_t threads)
    : shared_(std::make_shared<Shared>(threadName, nullptr, Limits{threads, SIZE_MAX, {}},
                                       CompletesOn::kAnyThread)) {}

bool ThreadPool::submit(std::function<void()> work, Completion done) {
  return shared_->submit(std::move(work), std::move(done));
}

void ThreadPool::stop(std::chrono::milliseconds timeout) {
  shared_->stop(timeout);
}

void ThreadPool::join() {
  shared_->stop(std::nullopt);
}

}  // namespace trainfs::client
