// Coroutines over the callbacks of the client. A coroutine always continues on the thread of its
// Loop, never on one of the client's. So the same code serves a call that blocks its caller, and
// thousands of reads on one thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <coroutine>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "trainfs/result.h"

namespace trainfs::library {

// Yields a Result<T>. It starts when it is awaited, and must be awaited to its end.
template <typename T>
class [[nodiscard]] Task {
 public:
  struct Promise {
    struct Return : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<Promise> self) noexcept {
        return self.promise().caller;
      }
    };
    Task get_return_object() { return Task(std::coroutine_handle<Promise>::from_promise(*this)); }
    std::suspend_always initial_suspend() { return {}; }
    Return final_suspend() noexcept { return {}; }
    void return_value(Result<T> value) { result.emplace(std::move(value)); }
    // The client may still use the caller's buffers, so the call must not simply fail.
    void unhandled_exception() { std::terminate(); }

    std::coroutine_handle<> caller;
    std::optional<Result<T>> result;
  };
  using promise_type = Promise;

  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Task& operator=(Task&&) = delete;
  ~Task() {
    if (handle_) handle_.destroy();
  }

  bool await_ready() const { return false; }
  std::coroutine_handle<> await_suspend(std::coroutine_handle<> caller) {
    handle_.promise().caller = caller;
    return handle_;
  }
  Result<T> await_resume() { return std::move(*handle_.promise().result); }

 private:
  explicit Task(std::coroutine_handle<Promise> handle) : handle_(handle) {}

  std::coroutine_handle<Promise> handle_;
};

// A coroutine that starts at once and frees itself.
struct Detached {
  struct Promise {
    Detached get_return_object() { return {}; }
    std::suspend_never initial_suspend() { return {}; }
    std::suspend_never final_suspend() noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() { std::terminate(); }
  };
  using promise_type = Promise;
};

// Resumes coroutines on the thread that runs it. post() is for any thread.
class Loop {
 public:
  void post(std::coroutine_handle<> coroutine);
  // Only a coroutine of this loop may set `done`.
  void runUntil(const bool& done);

  template <typename T>
  Result<T> run(Task<T> task) {
    std::optional<Result<T>> result;
    bool done = false;
    finish(std::move(task), result, done);
    runUntil(done);
    return std::move(*result);
  }

  // Awaiting this moves the coroutine to the loop's thread.
  struct Entry : std::suspend_always {
    void await_suspend(std::coroutine_handle<> coroutine) const { loop.post(coroutine); }
    Loop& loop;
  };
  Entry enter() { return {{}, *this}; }

 private:
  template <typename T>
  static Detached finish(Task<T> task, std::optional<Result<T>>& result, bool& done) {
    result.emplace(co_await task);
    done = true;
  }

  std::mutex mutex_;
  std::condition_variable posted_;
  std::vector<std::coroutine_handle<>> ready_;
};
using LoopPtr = std::shared_ptr<Loop>;

// The result of an operation that reports to a callback: pass callback() to it, then await this.
// The result is ESHUTDOWN if the operation destroys the callback without calling it.
template <typename T>
class Reply {
 public:
  explicit Reply(LoopPtr loop) : state_(std::make_shared<State>(std::move(loop))) {}

  // Call it once.
  std::function<void(Result<T>)> callback() {
    return [sender = std::make_shared<Sender>(state_)](Result<T> result) {
      sender->send(std::move(result));
    };
  }

  bool await_ready() const { return state_->isOneSideThere; }
  bool await_suspend(std::coroutine_handle<> coroutine) {
    state_->coroutine = coroutine;
    return !state_->isOneSideThere.exchange(true);
  }
  Result<T> await_resume() { return std::move(*state_->result); }

 private:
  struct State {
    LoopPtr loop;
    std::coroutine_handle<> coroutine = {};
    std::optional<Result<T>> result = {};
    std::atomic<bool> isOneSideThere = false;  // the second one to arrive continues the coroutine
  };

  class Sender {
   public:
    explicit Sender(std::shared_ptr<State> state) : state_(std::move(state)) {}
    ~Sender() { send(Errno(ESHUTDOWN)); }
    Sender(const Sender&) = delete;
    Sender& operator=(const Sender&) = delete;

    void send(Result<T> result) {
      const auto state = std::exchange(state_, nullptr);
      if (!state) return;
      state->result.emplace(std::move(result));
      if (state->isOneSideThere.exchange(true)) state->loop->post(state->coroutine);
    }

   private:
    std::shared_ptr<State> state_;
  };

  std::shared_ptr<State> state_;
};

}  // namespace trainfs::library
