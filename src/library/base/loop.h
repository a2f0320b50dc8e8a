// Where the library's coroutines run. They await a Reply instead of awaitCallback(), and so
// continue on the thread of their Loop, never on one of the client's. The same code then serves a
// call that blocks its caller, and thousands of reads on one thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <coroutine>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "base/task.h"
#include "trainfs/result.h"

namespace trainfs::library {

// Resumes coroutines on the thread that runs it. post() is for any thread.
class Loop {
 public:
  void post(std::coroutine_handle<> coroutine);
  // Only a coroutine of this loop may set `done`.
  void runUntil(const bool& done);

  template <typename T>
  Result<T> run(Task<Result<T>> task) {
    std::optional<Result<T>> result;
    bool done = false;
    spawn(std::move(task), [&](Result<T> value) {
      result.emplace(std::move(value));
      done = true;
    });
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
