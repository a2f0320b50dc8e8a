// Decides when the requests of an MDT's connections start. At most kSliceRequests start before the
// event loop polls its sockets and timers again. The loop therefore sees a lease renewal or a Raft
// message after one slice of work, however many requests are waiting. Connections with waiting
// requests take turns. Owned by the MDS event loop; must outlive its sources.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>

#include "mds/base/condition.h"

namespace trainfs::mds {

class RequestScheduler {
 public:
  static constexpr size_t kSliceRequests = 32;

  // Each priority has its own line, and the two lines take turns.
  enum class Priority : uint8_t { kNormal, kHigh };

  // Something that waits for a turn. It leaves the line when it is destroyed.
  class Source {
   public:
    Source() = default;
    virtual ~Source() noexcept(false) { leave(); }
    KJ_DISALLOW_COPY_AND_MOVE(Source);

    // The source has left the line and may join it again. Returns how many requests it started.
    virtual size_t takeTurn() = 0;

   protected:
    void leave();

   private:
    friend class RequestScheduler;
    std::list<Source*>* line_ = nullptr;
    std::list<Source*>::iterator position_;
  };

  // See Network::yield.
  using Yield = std::function<kj::Promise<void>()>;
  explicit RequestScheduler(Yield yield);

  // True if one request may start now, because none is waiting and the slice is not used up.
  bool tryStart();
  // A source that is already in line keeps its place, unless its priority rises.
  void enqueue(Source& source, Priority priority);
  // Resolves when the sources that have high priority now have had their turns.
  kj::Promise<void> afterHighPriority();

  kj::Promise<void> yield() { return yield_(); }

  // Totals of the messages that were read and not yet handed to the RPC system.
  void addMessage(size_t bytes);
  void removeMessage(size_t bytes);
  size_t queuedMessages() const { return queuedMessages_; }
  size_t queuedBytes() const { return queuedBytes_; }

 private:
  bool isIdle() const { return normal_.empty() && high_.empty(); }
  kj::Promise<void> run();
  void runSlice();

  const Yield yield_;
  std::list<Source*> normal_, high_;
  bool highIsNext_ = true;
  size_t credits_ = kSliceRequests;  // left in this slice
  uint64_t received_ = 0;
  size_t queuedMessages_ = 0, queuedBytes_ = 0;
  Condition enqueued_;
  kj::Promise<void> running_;
};

}  // namespace trainfs::mds
