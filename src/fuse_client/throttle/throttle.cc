#include "fuse_client/throttle/throttle.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

namespace trainfs::client {

bool Throttle::hold(Clock::time_point until, int thread,
                    const std::function<std::function<void()>()>& prepare) {
  const MutexLock lock(mutex_);
  if (isSuspended_ || isStopping_ || waiting_.size() >= kWaitingMax) return false;
  const auto added = waiting_.emplace(until, Waiting{thread, prepare()});
  if (added == waiting_.begin()) timer_.stepWithin({});
  return true;
}

// It keeps the order of the requests.
void Throttle::hurry(const std::function<bool(const Waiting&)>& which) {
  std::vector<decltype(waiting_)::iterator> chosen;
  for (auto each = waiting_.begin(); each != waiting_.end(); ++each)
    if (which(each->second)) chosen.push_back(each);
  for (const auto each : chosen) {
    auto node = waiting_.extract(each);
    node.key() = {};
    waiting_.insert(std::move(node));
  }
  if (!waiting_.empty()) timer_.stepWithin({});
}

void Throttle::startAll() {
  const MutexLock lock(mutex_);
  hurry([](const Waiting&) { return true; });
}

void Throttle::suspend(bool suspended) {
  const MutexLock lock(mutex_);
  isSuspended_ = suspended;
  if (!waiting_.empty()) timer_.stepWithin({});
}

bool Throttle::isEmpty() {
  const MutexLock lock(mutex_);
  return waiting_.empty() && !isStarting_;
}

void Throttle::stop() {
  MutexLock lock(mutex_);
  isStopping_ = true;
  lock.unlock();
  timer_.stop();
  step();
}

void Throttle::look() {
  const bool recallIsWaiting = hooks_.isRecallWaiting();
  if (std::exchange(recallWasWaiting_, recallIsWaiting) && recallIsWaiting)
    return hurry([](const Waiting&) { return true; });
  std::set<int> threads;
  for (auto each = waiting_.lower_bound(Clock::now() + kLookEvery); each != waiting_.end(); ++each)
    threads.insert(each->second.thread);
  mutex_.unlock();
  std::erase_if(threads, [this](int thread) { return !hooks_.isKilled(thread); });
  mutex_.lock();
  if (!threads.empty()) hurry([&](const Waiting& each) { return threads.contains(each.thread); });
}

void Throttle::step() {
  MutexLock lock(mutex_);
  while (!waiting_.empty()) {
    const auto now = Clock::now();
    if (isSuspended_ || isStopping_ || waiting_.begin()->first <= now) {
      auto start = std::move(waiting_.extract(waiting_.begin()).mapped().start);
      isStarting_ = true;
      lock.unlock();
      std::exchange(start, nullptr)();
      lock.lock();
      isStarting_ = false;
    } else if (now >= nextLook_) {
      nextLook_ = now + kLookEvery;
      look();
    } else {
      return timer_.stepWithin(std::min(nextLook_, waiting_.begin()->first) - now);
    }
  }
}

}  // namespace trainfs::client
