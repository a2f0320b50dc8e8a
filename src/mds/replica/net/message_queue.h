// The RPC messages that were read from one connection and wait for the RequestScheduler. They leave
// in the order of their arrival, except that lease renewals and Raft messages overtake waiting
// requests. Owned by the MDS event loop.
#pragma once

#include <capnp/message.h>
#include <kj/async.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "mds/base/condition.h"
#include "mds/replica/net/request_scheduler.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class MessageQueue final : private RequestScheduler::Source {
 public:
  // Requests per turn. Their replies share one system call.
  static constexpr size_t kTurnRequests = 8;
  // Enough for all requests of a session, so that the MDS reaches a renewal behind them.
  static constexpr size_t kMessagesMax = 4 * size_t{kSlotsPerSession};
  // A queue grows beyond kBytesAssured only while all queues together are below kBytesSharedMax.
  static constexpr size_t kBytesAssured = 16 * kKiB, kBytesMax = 32 * kMiB;
  static constexpr size_t kBytesSharedMax = 256 * kMiB;

  explicit MessageQueue(RequestScheduler& scheduler) : scheduler_(scheduler) {}
  ~MessageQueue() noexcept(false) override;

  bool isFull() const;
  // The message must own its memory. Throws kj::Exception if it is malformed.
  void push(kj::Own<capnp::MessageReader> message);
  // No more messages will come. Drops the waiting ones, because nothing can be replied to them.
  void close();
  bool isClosed() const { return closed_; }

  // The next message that may be handled now, or null.
  kj::Own<capnp::MessageReader> pop();
  bool waitsForTurn() const { return !waiting_.empty(); }

  // Resolve when pop() or isClosed(), and when isFull(), may have a new result.
  kj::Promise<void> whenReady() { return readied_.wait(); }
  kj::Promise<void> whenPopped() { return popped_.wait(); }

 private:
  enum class Kind : uint8_t {
    kRequest,    // of a session: waits for its turn
    kControl,    // any other call that does real work: waits with high priority
    kExpress,    // renewal or Raft message: overtakes
    kPrompt,     // handshake, or reply to a call of the MDS: waits only for its own connection
    kFinish,     // frees a question ID, which the next renewal may reuse: overtakes
    kReference,  // other bookkeeping of the RPC system: waits only for its own connection
  };
  struct Entry {
    kj::Own<capnp::MessageReader> message;
    size_t bytes = 0;
    Kind kind = Kind::kReference;
    std::optional<uint32_t> question;
    // It does not create, release or pipeline on a capability, so other messages do not depend on
    // its place in the order.
    bool independent = false;
  };

  static Kind kindOfCall(uint64_t interface, uint16_t method);
  static Entry classify(kj::Own<capnp::MessageReader> message);
  bool startsAtOnce(const Entry& entry);
  void enqueue();
  size_t takeTurn() override;
  void drop(std::deque<Entry>& entries);

  RequestScheduler& scheduler_;
  std::deque<Entry> waiting_, ready_;
  size_t urgent_ = 0;  // the first so many of waiting_ end with a message that must not wait long
  size_t bytes_ = 0;
  bool closed_ = false;
  Condition readied_, popped_;
};

}  // namespace trainfs::mds
