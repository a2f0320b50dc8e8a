#include "fuse_client/throttle/throttle.h"

#include <pthread.h>

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

namespace trainfs::client {

bool Throttle::hold(Clock::time_point until, int thread,
                    const std::function<std::function<void()>()>& prepare) {
  const std::lock_guard lock(mutex_);
  if (isSuspended_ || isStopping_ || waiting_.size() >= kWaitingMax) return false;
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  if (waiting_.emplace(until, Waiting{thread, prepare()}) == waiting_.begin())
    changed_.notify_all();
  return true;
}

// It needs the lock, and keeps the order of the requests.
void Throttle::hurry(const std::function<bool(const Waiting&)>& which) {
  std::vector<decltype(waiting_)::iterator> chosen;
  for (auto each = waiting_.begin(); each != waiting_.end(); ++each)
    if (which(each->second)) chosen.push_back(each);
  for (const auto each : chosen) {
    auto node = waiting_.extract(each);
    node.key() = {};
    waiting_.insert(std::move(node));
  }
  changed_.notify_all();
}

void Throttle::startAll() {
  const std::lock_guard lock(mutex_);
  hurry([](const Waiting&) { return true; });
}

void Throttle::suspend(bool suspended) {
  const std::lock_guard lock(mutex_);
  isSuspended_ = suspended;
  changed_.notify_all();
}

bool Throttle::isEmpty() {
  const std::lock_guard lock(mutex_);
  return waiting_.empty() && !isStarting_;
}

void Throttle::stop() {
  std::unique_lock lock(mutex_);
  isStopping_ = true;
  changed_.notify_all();
  lock.unlock();
  if (thread_.joinable()) thread_.join();
}

void Throttle::look(std::unique_lock<std::mutex>& lock) {
  const bool recallIsWaiting = hooks_.isRecallWaiting();
  if (std::exchange(recallWasWaiting_, recallIsWaiting) && recallIsWaiting)
    return hurry([](const Waiting&) { return true; });
  std::set<int> threads;
  for (auto each = waiting_.lower_bound(Clock::now() + kLookEvery); each != waiting_.end(); ++each)
    threads.insert(each->second.thread);
  lock.unlock();
  std::erase_if(threads, [this](int thread) { return !hooks_.isKilled(thread); });
  lock.lock();
  if (!threads.empty()) hurry([&](const Waiting& each) { return threads.contains(each.thread); });
}

void Throttle::run() {
  pthread_setname_np(pthread_self(), "throttle");
  std::unique_lock lock(mutex_);
  for (auto nextLook = Clock::now(); !isStopping_ || !waiting_.empty();) {
    const auto now = Clock::now();
    if (waiting_.empty()) {
      changed_.wait(lock);
    } else if (isSuspended_ || isStopping_ || waiting_.begin()->first <= now) {
      auto start = std::move(waiting_.extract(waiting_.begin()).mapped().start);
      isStarting_ = true;
      lock.unlock();
      std::exchange(start, nullptr)();
      lock.lock();
      isStarting_ = false;
    } else if (now >= nextLook) {
      nextLook = now + kLookEvery;
      look(lock);
    } else {
      changed_.wait_until(lock, std::min(nextLook, waiting_.begin()->first));
    }
  }
}

}  // namespace trainfs::client
