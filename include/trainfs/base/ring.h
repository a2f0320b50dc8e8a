// A queue of asynchronous operations, owned by one thread: the only header with <liburing.h>.
// Callers describe operations as io_uring entries. io_uring carries them out if the process may use
// it; otherwise epoll and a pool of threads do, with the same results (see io_backend.h).
// Every operation carries a Completion*; run() calls completed(result) with the CQE's res (>= 0, or
// -errno). Create the Ring on the thread that uses it. All operations must have completed before a
// Ring is destroyed, because they still write to their buffers.
#pragma once

#include <liburing.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "trainfs/base/io_backend.h"
#include "trainfs/base/spinner.h"

namespace trainfs {

class Completion {
 public:
  // May queue further operations, and may destroy this object.
  virtual void completed(int result) = 0;

 protected:
  ~Completion() = default;
};

// The operations that both back ends implement and that Linux 5.14 has. Use no others, no entry
// flags (such as links), and no multishot variants. In addition:
// * Before Linux 5.18, a send or receive can be short despite MSG_WAITALL.
// * A read or write of a file can be short. Memory that an entry points to must stay valid until
//   its completion.
// * A cancellation names its target by its Completion.
// * Do not close a descriptor while an operation on it is in flight; shutdown(2) ends them.
inline constexpr std::array<int, 16> kRingOperations = {
    IORING_OP_NOP,       IORING_OP_TIMEOUT, IORING_OP_ASYNC_CANCEL, IORING_OP_POLL_ADD,
    IORING_OP_ACCEPT,    IORING_OP_CONNECT, IORING_OP_RECV,         IORING_OP_RECVMSG,
    IORING_OP_SEND,      IORING_OP_SENDMSG, IORING_OP_READ,         IORING_OP_WRITE,
    IORING_OP_FALLOCATE, IORING_OP_FSYNC,   IORING_OP_OPENAT,       IORING_OP_UNLINKAT};

class RingBackend;

class Ring {
 public:
  struct Outcome {
    Completion* completion;
    int result;
  };

  // entries: submission queue depth; the completion queue has 8 times that. A wait begins as
  // Spinner has it. Throws std::system_error.
  explicit Ring(uint32_t entries, uint32_t spinMicroseconds = 0,
                IoBackend backend = defaultIoBackend());
  ~Ring();
  Ring(const Ring&) = delete;
  Ring& operator=(const Ring&) = delete;

  // A prepared-to-fill SQE; submits what is queued when the queue is full. Set its data with
  // `attach`; without, its result is dropped. Fill it before the next call of take() or run().
  io_uring_sqe* take();
  static void attach(io_uring_sqe* sqe, Completion* completion) {
    io_uring_sqe_set_data(sqe, completion);
  }

  // Submits what is queued and waits for at least one completion, or until the timeout (< 0: for
  // ever) or a signal; then runs every completion that is there. Returns how many ran.
  unsigned run(std::chrono::milliseconds timeout);

  // Submits what is queued and waits until the one operation of `completion` is over, without
  // running anything: its own result is returned, those of others wait for the next run(). For
  // destructors.
  int await(const Completion* completion);

  // Operations taken and not completed.
  unsigned inFlight() const { return inFlight_; }
  Spinner<>& spinner() { return spinner_; }
  // What this kernel does not have of the flags that make a ring fast, or an empty string.
  std::string missingFlags() const;

 private:
  bool spin();  // true: something has completed
  bool next(Outcome& outcome);

  std::unique_ptr<RingBackend> backend_;
  Spinner<> spinner_;
  unsigned inFlight_ = 0;
  std::deque<Outcome> setAside_;  // by await(); at most what was in flight then
};

// Wakes a Ring::run from another thread: `onWake` runs on the ring's thread, once after any number
// of wake(). Made and destroyed on the ring's thread, before the ring goes and not from within
// `onWake`; nobody may call wake() any more then.
class Waker final : private Completion {
 public:
  Waker(Ring& ring, std::function<void()> onWake);
  ~Waker();
  Waker(const Waker&) = delete;
  Waker& operator=(const Waker&) = delete;
  void wake();  // any thread

 private:
  void arm();
  void completed(int result) override;
  Ring& ring_;
  std::function<void()> onWake_;
  int eventFd_ = -1;
  uint64_t value_ = 0;  // where the kernel puts the event's count
};

}  // namespace trainfs
