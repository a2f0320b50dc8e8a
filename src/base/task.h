// The coroutines of the client, the library and the OSS. Task<T> is a step that yields a T,
// awaitCallback() awaits a function that takes a callback, and spawn() starts a Task from ordinary
// code. Nothing here has a thread or a queue. An exception in a Task ends the process.
//
// Parameters. A Task starts when it is awaited or spawned. It may take references if its caller
// awaits it in the same expression. A spawned Task takes by value whatever may not outlive it.
//
// Threads. A Task continues on the thread that completes its wait. So it must not hold a mutex
// across co_await, which lint checks, or rely on a thread-local value from before.
//
// Cancellation. Nothing interrupts a Task from outside. A withdrawn wait resumes with EINTR: the
// code that withdraws it passes that error to its callback, and the Task returns as after any
// error.
//
// Dropped callbacks. If the last copy of a callback is destroyed uncalled, as at shutdown, no
// further step runs. That thread destroys the waiting Task and those that await it, innermost
// first. Their guards end, and the answer that spawn() got is destroyed uncalled.
//
// Guards and replies. Local variables end at co_return, before the awaiting Task continues and
// before spawn() calls the answer. If a guard must still hold during the reply to the kernel, the
// Task either returns the guard with its result, or takes the answer and calls it as its last step.
// A Task that never has to wait replies inside spawn(), in the caller's thread-local context.
#pragma once

#include <atomic>
#include <coroutine>
#include <exception>
#include <memory>
#include <optional>
#include <thread>
#include <type_traits>
#include <utility>
#include <variant>

namespace trainfs {

template <typename T = void>
class Task;

namespace task_detail {

struct PromiseBase {
  // Clang makes the switch between Tasks a tail call in every kind of build.
  struct Return {
    bool await_ready() const noexcept { return !caller; }  // a spawned Task frees itself
    std::coroutine_handle<> await_suspend(std::coroutine_handle<>) const noexcept { return caller; }
    void await_resume() const noexcept {}
    std::coroutine_handle<> caller;
  };

  std::suspend_always initial_suspend() const noexcept { return {}; }
  Return final_suspend() const noexcept { return {caller}; }
  void unhandled_exception() const noexcept { std::terminate(); }

  std::coroutine_handle<> caller;
  std::coroutine_handle<> root;  // the spawned Task, which owns this one through its callers
};

template <typename T>
struct Promise : PromiseBase {
  // Not an aggregate, or the compiler would initialize it from the coroutine's arguments.
  Promise() = default;
  Task<T> get_return_object() { return Task<T>(*this); }
  void return_value(T result) { value.emplace(std::move(result)); }
  std::optional<T> value;
};

template <>
struct Promise<void> : PromiseBase {
  Promise() = default;
  Task<> get_return_object();
  void return_void() const noexcept {}
};

}  // namespace task_detail

// Another Task awaits it once, or it is passed to spawn().
template <typename T>
class [[nodiscard]] Task {
 public:
  using promise_type = task_detail::Promise<T>;

  explicit Task(promise_type& promise) : handle_(Handle::from_promise(promise)) {}
  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Task& operator=(Task&&) = delete;
  ~Task() {
    if (handle_) handle_.destroy();
  }

  bool await_ready() const noexcept { return false; }
  template <typename Promise>
  std::coroutine_handle<> await_suspend(std::coroutine_handle<Promise> caller) noexcept {
    handle_.promise().caller = caller;
    handle_.promise().root = caller.promise().root;
    return handle_;
  }
  T await_resume() {
    if constexpr (!std::is_void_v<T>) return std::move(*handle_.promise().value);
  }

 private:
  using Handle = std::coroutine_handle<promise_type>;
  friend void spawn(Task<> task);

  Handle handle_;
};

namespace task_detail {

inline Task<> Promise<void>::get_return_object() {
  return Task<>(*this);
}

template <typename T, typename Answer>
Task<> answerWith(Task<T> task, Answer answer) {
  answer(co_await task);
}

// What the copies of one callback share. They can outlive the Task.
template <typename Value>
class Wait {
 public:
  Wait(std::coroutine_handle<> task, std::coroutine_handle<> root, std::optional<Value>& result)
      : task_(task), root_(root), result_(result) {}
  ~Wait() {
    if (!isCompleted_.test()) root_.destroy();
  }

  void complete(Value&& value) {
    if (isCompleted_.test_and_set()) return;
    result_.emplace(std::move(value));
    if (std::this_thread::get_id() == starter_ && isStarting_)
      isCompletedInline_ = true;
    else
      task_.resume();
  }
  // True: the starting thread has to continue the Task.
  bool endStart() {
    isStarting_ = false;
    return isCompletedInline_;
  }

 private:
  const std::coroutine_handle<> task_, root_;
  std::optional<Value>& result_;
  std::atomic_flag isCompleted_;
  const std::thread::id starter_ = std::this_thread::get_id();
  bool isStarting_ = true, isCompletedInline_ = false;  // only that thread uses them
};

template <typename Value>
struct Callback {
  void operator()(Value value) const { wait->complete(std::move(value)); }
  std::shared_ptr<Wait<Value>> wait;
};

template <>
struct Callback<std::monostate> {
  void operator()() const { wait->complete({}); }
  std::shared_ptr<Wait<std::monostate>> wait;
};

template <typename T, typename Start, bool kAlwaysInside = false>
class [[nodiscard]] CallbackAwaiter {
 public:
  explicit CallbackAwaiter(Start start) : start_(std::move(start)) {}

  bool await_ready() const noexcept { return false; }
  // The Task's frame may be gone before this returns, so its variables must stay on the stack.
  template <typename Promise>
  [[gnu::noinline]] bool await_suspend(std::coroutine_handle<Promise> task) noexcept {
    const auto wait = std::make_shared<Wait<Value>>(task, task.promise().root, result_);
    Start start = std::move(start_);
    if constexpr (kAlwaysInside) wait->endStart();
    start(Callback<Value>{wait});
    return !wait->endStart();
  }
  T await_resume() {
    if constexpr (!std::is_void_v<T>) return std::move(*result_);
  }

 private:
  using Value = std::conditional_t<std::is_void_v<T>, std::monostate, T>;

  Start start_;
  std::optional<Value> result_;
};

}  // namespace task_detail

// Runs `task` on this thread until it first has to wait.
inline void spawn(Task<> task) {
  const auto handle = std::exchange(task.handle_, nullptr);
  handle.promise().root = handle;
  handle.resume();
}

// The same, and passes its result to `answer`.
template <typename T, typename Answer>
void spawn(Task<T> task, Answer answer) {
  spawn(task_detail::answerWith(std::move(task), std::move(answer)));
}

// Calls `start` with a copyable callback, and yields the T of that callback's first call:
//
//   auto node = co_await awaitCallback<Result<Node>>(
//       [&mds, id](auto done) { mds.getattr(id, std::move(done)); });
//
// The Task continues inside the callback, so replies are handled in the order of their arrival. On
// another thread that can be before `start` has returned. So `start` must capture by value what it
// or its callee still uses after handing the callback on.
//
// If `start` runs the callback itself, the Task continues after `start` has returned, so that a
// loop does not grow the stack. What the callee held or lent only during the callback is gone by
// then.
//
// A wait allocates. A hot path first checks whether it has to wait.
template <typename T = void, typename Start>
auto awaitCallback(Start start) {
  return task_detail::CallbackAwaiter<T, Start>(std::move(start));
}

// The same, but the Task also continues inside a callback that `start` runs itself, so the callee's
// guards hold until the Task next waits. That grows the stack: do not use it in an unbounded loop.
template <typename T = void, typename Start>
auto awaitInsideCallback(Start start) {
  return task_detail::CallbackAwaiter<T, Start, true>(std::move(start));
}

}  // namespace trainfs
