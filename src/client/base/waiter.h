// Waiting for any number of events: each holds a reference to one Waiter. Thread-safe.
#pragma once

#include <atomic>
#include <coroutine>
#include <memory>
#include <utility>

namespace trainfs::client {

// The work that follows. It runs on the thread that releases the last reference, which must hold no
// mutex.
struct Continuation {};
using Waiter = std::shared_ptr<Continuation>;

template <typename Next>
Waiter makeWaiter(Next next) {
  return {nullptr, [next = std::move(next)](Continuation*) mutable { next(); }};
}

template <typename Enlist>
class [[nodiscard]] ReleaseAwaiter {
 public:
  ReleaseAwaiter(Enlist enlist, bool isReady) : enlist_(std::move(enlist)), isReady_(isReady) {}

  bool await_ready() const { return isReady_; }
  [[gnu::noinline]] bool await_suspend(std::coroutine_handle<> coroutine) {
    enlist_(makeWaiter([this, coroutine] {
      if (arrivesSecond()) coroutine.resume();
    }));
    return !arrivesSecond();
  }
  void await_resume() const {}

 private:
  bool arrivesSecond() { return hasArrived_.exchange(true, std::memory_order_acq_rel); }

  Enlist enlist_;
  const bool isReady_;
  std::atomic<bool> hasArrived_{false};
};

// For co_await: passes a Waiter to `enlist`, and waits until its last copy is released. With
// `isReady` it does nothing.
template <typename Enlist>
ReleaseAwaiter<Enlist> untilReleased(Enlist enlist, bool isReady = false) {
  return {std::move(enlist), isReady};
}

}  // namespace trainfs::client
