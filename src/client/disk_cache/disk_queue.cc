#include "client/disk_cache/disk_queue.h"

#include <condition_variable>
#include <deque>
#include <list>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace trainfs::client::disk {

class DiskQueue::Shared : public std::enable_shared_from_this<Shared> {
 public:
  Shared(Alarms& alarms, Limits limits, CompletesOn where)
      : alarms_(alarms), limits_(limits), where_(where) {}

  void submit(std::function<void()> work, Completion done) {
    std::unique_lock lock(mutex_);
    if (stopping_ || queued_.size() >= limits_.queued || !ensureThread()) {
      lock.unlock();
      return done(End::kRefused);
    }
    queued_.push_back({std::move(work), std::move(done), Clock::now() + limits_.timeout});
    watch();
    lock.unlock();
    work_.notify_one();
  }

  void stop(std::chrono::milliseconds timeout) {
    std::unique_lock lock(mutex_);
    stopping_ = true;
    work_.notify_all();
    ended_.wait_for(lock, timeout, [this] { return threads_ == 0; });
    expire(lock, Clock::time_point::max());
    completeFinished(lock);
    ended_.wait(lock, [this] { return completing_ == 0; });
  }

 private:
  using Clock = std::chrono::steady_clock;
  using Lock = std::unique_lock<std::mutex>;
  struct Job {
    std::function<void()> work;
    Completion done;  // empty once it was called
    Clock::time_point deadline;
  };

  bool ensureThread() {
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
    Lock lock(mutex_);
    for (;;) {
      ++idle_;
      work_.wait(lock, [this] { return stopping_ || !queued_.empty(); });
      --idle_;
      if (queued_.empty()) break;
      runNext(lock);
    }
    --threads_;
    ended_.notify_all();
  }

  void runNext(Lock& lock) {
    const auto job = running_.insert(running_.end(), std::move(queued_.front()));
    queued_.pop_front();
    job->deadline = Clock::now() + limits_.timeout;
    auto work = std::exchange(job->work, nullptr);
    lock.unlock();
    std::exchange(work, nullptr)();
    lock.lock();
    auto done = std::exchange(job->done, nullptr);
    running_.erase(job);
    if (!done) return;
    if (where_ == CompletesOn::kAnyThread)
      return complete(lock, [&] { std::exchange(done, nullptr)(End::kDone); });
    finished_.push_back(std::move(done));
    if (finished_.size() > 1 || stopping_) return;
    alarms_.after({}, [weak = weak_from_this()] {
      const auto self = weak.lock();
      if (!self) return;
      Lock alarmLock(self->mutex_);
      self->completeFinished(alarmLock);
    });
  }

  void completeFinished(Lock& lock) {
    auto finished = std::exchange(finished_, {});
    complete(lock, [&] {
      for (auto& done : std::exchange(finished, {})) done(End::kDone);
    });
  }

  template <typename Calls>
  void complete(Lock& lock, Calls calls) {
    ++completing_;
    lock.unlock();
    calls();
    lock.lock();
    if (--completing_ == 0 && stopping_) ended_.notify_all();
  }

  // One alarm serves all jobs, and none is set while the queue is idle.
  void watch() {
    if (std::exchange(watched_, true)) return;
    alarms_.after(limits_.timeout / 8, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->check();
    });
  }

  void check() {
    Lock lock(mutex_);
    watched_ = false;
    if (stopping_) return;
    if (!queued_.empty() || !running_.empty()) watch();
    expire(lock, Clock::now());
  }

  void expire(Lock& lock, Clock::time_point now) {
    std::vector<Completion> late;
    std::vector<Job> refused;
    for (auto& job : running_)
      if (job.done && job.deadline <= now) late.push_back(std::exchange(job.done, nullptr));
    for (; !queued_.empty() && queued_.front().deadline <= now; queued_.pop_front())
      refused.push_back(std::move(queued_.front()));
    complete(lock, [&] {
      for (auto& done : std::exchange(late, {})) done(End::kLate);
      for (auto& job : std::exchange(refused, {})) job.done(End::kRefused);
    });
  }

  Alarms& alarms_;  // not used after stop()
  const Limits limits_;
  const CompletesOn where_;
  std::mutex mutex_;
  std::condition_variable work_, ended_;
  std::deque<Job> queued_;
  std::list<Job> running_;
  std::vector<Completion> finished_;  // they wait for the alarm thread
  size_t threads_ = 0, idle_ = 0, completing_ = 0;
  bool stopping_ = false, watched_ = false;
};

DiskQueue::DiskQueue(Alarms& alarms, Limits limits, CompletesOn where)
    : shared_(std::make_shared<Shared>(alarms, limits, where)) {}

void DiskQueue::submit(std::function<void()> work, Completion done) {
  shared_->submit(std::move(work), std::move(done));
}

void DiskQueue::stop(std::chrono::milliseconds timeout) {
  shared_->stop(timeout);
}

}  // namespace trainfs::client::disk
