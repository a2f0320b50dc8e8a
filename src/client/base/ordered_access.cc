#include "client/base/ordered_access.h"

#include <algorithm>
#include <deque>
#include <utility>

namespace trainfs::client {

namespace {

// What this thread has let go and not run yet, while it runs something of it. An operation that
// ends at once lets the next one go: in a loop, for a long line would nest too deeply.
thread_local std::deque<std::function<void()>>* letGo = nullptr;

}  // namespace

bool OrderedAccess::admit(bool exclusive) {
  if (exclusive_ || (exclusive && shared_ != 0)) return false;
  if (exclusive)
    exclusive_ = true;
  else
    ++shared_;
  return true;
}

bool OrderedAccess::admitsShared() {
  std::lock_guard lock(mutex_);
  return !exclusive_ && waiting_.empty();
}

OrderedAccess::Pass OrderedAccess::makePass(bool exclusive) {
  return std::make_shared<Access>(Access(shared_from_this(), exclusive));
}

void Access::reset() {
  if (const auto order = std::exchange(order_, nullptr)) order->leave(exclusive_);
}

bool OrderedAccess::Awaiter::await_suspend(std::coroutine_handle<> coroutine) {
  auto order = order_.shared_from_this();  // another thread may end the coroutine after the unlock
  std::lock_guard lock(order->mutex_);
  if (order->waiting_.empty() && order->admit(exclusive_)) {
    access_ = Access(std::move(order), exclusive_);
    return false;
  }
  auto resume = [this, coroutine](Pass pass) {
    access_ = std::move(*pass);
    coroutine.resume();
  };
  order->waiting_.push_back({exclusive_, owner_, resume, coroutine});
  return true;
}

void OrderedAccess::enter(bool exclusive, Operation operation, const void* owner) {
  {
    std::lock_guard lock(mutex_);
    if (!waiting_.empty() || !admit(exclusive)) {
      waiting_.push_back({exclusive, owner, std::move(operation)});
      return;
    }
  }
  operation(makePass(exclusive));
}

void OrderedAccess::leave(bool exclusive) {
  std::vector<Waiting> next;
  {
    std::lock_guard lock(mutex_);
    if (exclusive)
      exclusive_ = false;
    else
      --shared_;
    next = takeNext();
  }
  run(std::move(next));
}

void OrderedAccess::withdraw(const void* owner) {
  Waiting withdrawn{};  // ends without the lock: with it goes what it holds
  std::vector<Waiting> next;
  {
    std::lock_guard lock(mutex_);
    auto found = std::ranges::find(waiting_, owner, &Waiting::owner);
    if (found == waiting_.end()) return;
    withdrawn = std::move(*found);
    waiting_.erase(found);
    next = takeNext();
  }
  run(std::move(next));
  if (withdrawn.coroutine) withdrawn.coroutine.resume();
}

std::vector<OrderedAccess::Waiting> OrderedAccess::takeNext() {
  std::vector<Waiting> next;
  while (!waiting_.empty() && admit(waiting_.front().exclusive)) {
    next.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  return next;
}

void OrderedAccess::run(std::vector<Waiting> next) {
  if (next.empty()) return;
  std::deque<std::function<void()>> mine;
  auto& line = letGo != nullptr ? *letGo : mine;
  for (auto& [exclusive, owner, operation, coroutine] : next)
    line.push_back([pass = makePass(exclusive), operation = std::move(operation)]() mutable {
      operation(std::move(pass));
    });
  if (letGo != nullptr) return;
  letGo = &mine;
  while (!mine.empty()) {
    auto run = std::move(mine.front());
    mine.pop_front();
    run();
  }
  letGo = nullptr;
}

}  // namespace trainfs::client
