// Order among the operations on one inode, without a thread that waits: shared ones run together,
// exclusive ones alone, in the order of asking. An operation holds its Pass until it is finished,
// and whoever lets the last one go runs the next in line, after what it is running in such a line.
#pragma once

#include <coroutine>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace trainfs::client {

class OrderedAccess;

// Shared or exclusive access, until it is destroyed or reset. Either may run the operations that
// wait, so the thread must hold no mutex then.
class [[nodiscard]] Access {
 public:
  Access() = default;
  Access(Access&&) noexcept = default;
  Access& operator=(Access other) noexcept {
    order_.swap(other.order_);
    std::swap(exclusive_, other.exclusive_);
    return *this;
  }
  ~Access() { reset(); }

  void reset();
  explicit operator bool() const { return order_ != nullptr; }

 private:
  friend class OrderedAccess;
  Access(std::shared_ptr<OrderedAccess> order, bool exclusive)
      : order_(std::move(order)), exclusive_(exclusive) {}

  std::shared_ptr<OrderedAccess> order_;
  bool exclusive_ = false;
};

class OrderedAccess : public std::enable_shared_from_this<OrderedAccess> {
 public:
  using Pass = std::shared_ptr<Access>;  // for callbacks, which must be copyable
  using Operation = std::function<void(Pass)>;

  static std::shared_ptr<OrderedAccess> create() { return std::make_shared<OrderedAccess>(); }

  // Runs `operation` now, on this thread, or later, on the thread that ends what stands in the way.
  // `owner`: may be withdrawn.
  void shared(Operation operation, const void* owner = nullptr) {
    enter(false, std::move(operation), owner);
  }
  void exclusive(Operation operation, const void* owner = nullptr) {
    enter(true, std::move(operation), owner);
  }

  class [[nodiscard]] Awaiter {
   public:
    Awaiter(OrderedAccess& order, bool exclusive, const void* owner)
        : order_(order), exclusive_(exclusive), owner_(owner) {}

    bool await_ready() const { return false; }
    [[gnu::noinline]] bool await_suspend(std::coroutine_handle<> coroutine);
    Access await_resume() { return std::move(access_); }

   private:
    OrderedAccess& order_;
    const bool exclusive_;
    const void* const owner_;
    Access access_;
  };
  // The same for co_await. The Access is empty if the owner was withdrawn.
  Awaiter shared(const void* owner = nullptr) { return {*this, false, owner}; }
  Awaiter exclusive(const void* owner = nullptr) { return {*this, true, owner}; }

  // Nothing exclusive runs or waits.
  bool admitsShared();
  // An owner's operation leaves the line, if it is still there: it is not run any more.
  void withdraw(const void* owner);

 private:
  friend class Access;

  struct Waiting {
    bool exclusive;
    const void* owner;  // or null
    Operation operation;
    std::coroutine_handle<> coroutine = {};  // that `operation` resumes, if any
  };

  void enter(bool exclusive, Operation operation, const void* owner);
  void leave(bool exclusive);
  bool admit(bool exclusive);       // mutex_ held
  std::vector<Waiting> takeNext();  // mutex_ held
  void run(std::vector<Waiting> next);
  Pass makePass(bool exclusive);

  std::mutex mutex_;
  std::list<Waiting> waiting_;  // of each inode there is one: it costs nothing while it is empty
  uint32_t shared_ = 0;
  bool exclusive_ = false;
};

}  // namespace trainfs::client
