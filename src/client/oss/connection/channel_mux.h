// The requests of all channels of one connection, from enqueue() to their completion. The channels
// send their frames in turn. This is the only part of a connection that callers' threads share.
//
// The thread that has a request sends it, without waiting; when the socket is full, the worker
// continues. Handing each request to the worker would cost a wake-up of another core (~18 us), a
// fifth of a small read. The data of a write is also warm in the cache of the sender, which has
// just checksummed it. Only one thread sends at a time, and it takes the others' requests along.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "client/oss/connection/frame_writer.h"
#include "client/oss/connection/replica_watch.h"
#include "client/oss/connection/reply_rules.h"
#include "client/transport/secure_socket.h"

namespace trainfs::client {

class DataWorker;
class RequestRouter;

class ChannelMux {
 public:
  struct Options {
    bool shared = false;                        // frame version 4
    uint32_t window = 0;                        // unanswered requests per channel
    std::atomic<uint32_t>* laneLoad = nullptr;  // see OssLinks::load(); may be null
    // These wake the worker, to look at the socket or also at every channel. They run on any
    // thread, and must not call this object.
    std::function<void()> attend, review;
  };
  ChannelMux(DataWorker& worker, RequestRouter& router, SecureSocket& socket, Options options)
      : worker_(worker), router_(router), socket_(socket), options_(std::move(options)) {}

  // ---- any thread ----
  struct Enqueued {
    bool accepted = false, sendable = false, unwanted = false;
  };
  Enqueued enqueue(ChannelState& channel, Request* request);
  void attach(ChannelState& channel);
  // Has the worker close the channel and relocate it.
  void release(ChannelState& channel, ChannelMove move);
  // Returns the requests that were planned for another number of ports; the rest stay queued.
  RequestList detach(ChannelState& channel, uint32_t portCount);
  // Sends until no channel has a frame, the socket is full, or the connection breaks.
  void pump();
  uint32_t load() const { return load_.load(std::memory_order_relaxed); }

  // ---- the worker's thread: the socket ----
  void startSending();
  // With `onlyIfUnused`, it returns false and does nothing if any request is queued or unanswered.
  bool stopSending(bool onlyIfUnused);
  // After stopSending(): closes all channels, and returns the errno of a failed send or 0. Returns
  // nothing while a thread is still sending; that thread then calls `attend`.
  std::optional<int> leaveSocket();
  struct SendStatus {
    int error = 0;
    bool blocked = false, hasChannels = false;
  };
  SendStatus status();
  void unblock();
  // While the mux is draining, no further frame starts.
  struct Drained {
    bool wasDraining = false, allAnswered = false;
  };
  Drained setDraining(bool draining);
  void shrinkTlsIfUnused();

  // ---- the worker's thread: channels. `reading` is the request whose payload is arriving ----
  std::vector<ChannelState*> channels();
  struct ChannelStatus {
    ChannelPhase phase;
    ChannelMove move;
    bool hasQueue, fetchesGrants;
  };
  // First closes the channel, if it was waiting for that and nothing holds it open any more.
  ChannelStatus inspect(ChannelState& channel, const Request* reading);
  void sendHello(ChannelState& channel, Session session);
  void open(ChannelState& channel);
  void abandon(ChannelState& channel);
  void finishGrantFetch(ChannelState& channel);

  // ---- the worker's thread: replies ----
  // The channel that waits for this reply, and the request unless it is a hello or a reservation.
  std::pair<ChannelState*, Request*> findAddressee(const BulkHeader& header);
  void reserved(ChannelState& channel, bool waited);
  // Completes or retries an answered request. If its sender still uses it, finishDeferred() does.
  void settle(Request* request, ReplyOutcome outcome);
  void finishDeferred();

  // ---- the worker's thread: requests that leave without a reply ----
  struct Taken {
    RequestList requests;
    bool stuck = false;  // a request that has to leave is partly sent or received
  };
  Taken takeUnwanted(const Request* reading);
  // Takes the queued requests that are late. Returns true if an unanswered one is late.
  bool takeLate(ChannelState& channel, const std::function<bool(const Request&)>& late,
                const Request* reading, Taken& taken);
  bool needsWatch() const { return watched_.load(std::memory_order_acquire); }
  // One round of the watch. Returns nothing if no further round is needed.
  std::optional<Taken> takeMoving(ReplicaWatch& watch, TimePoint now, TimePoint lastReply,
                                  const Request* reading);
  void fail(RequestList requests, int error);
  // Completes what pump() has found must not be sent.
  void failRefused();
  void denyQueued(ChannelState& channel);
  void failAll();

 private:
  GrantTable* neededGrants() const;  // null if the OSS asks for none
  void schedule(ChannelState& channel) REQUIRES(mutex_);
  bool startNext() REQUIRES(mutex_);
  bool startFrame(ChannelState& channel) REQUIRES(mutex_);
  void startControl(ChannelState& channel, BulkOp op, uint32_t lane, const Request* write)
      REQUIRES(mutex_);
  // Each of these takes a negative number to subtract.
  void addLoad(ChannelState& channel, int requests) REQUIRES(mutex_);
  void addConnectionLoad(int requests) REQUIRES(mutex_);
  template <typename Concerned>
  void takeOut(ChannelState& channel, RequestList& from, RequestList& to, Concerned concerned)
      REQUIRES(mutex_);
  bool isHalfway(const Request* request, const Request* reading) const REQUIRES(mutex_);
  bool isHalfway(const ChannelState& channel, const Request* reading) const REQUIRES(mutex_);
  void orphanAnswered(ChannelState& channel) REQUIRES(mutex_);

  DataWorker& worker_;
  RequestRouter& router_;
  SecureSocket& socket_;
  const Options options_;
  // These two change only with the mutex held.
  std::atomic<uint32_t> load_{0};
  std::atomic<bool> watched_{false};
  std::unique_ptr<FrameWriter> writer_;  // exists only with a socket; used by the pumping thread

  Mutex mutex_;
  std::vector<ChannelState*> channels_ GUARDED_BY(mutex_);
  std::vector<ChannelState*> scheduled_ GUARDED_BY(mutex_);  // may have a frame to send
  bool open_ GUARDED_BY(mutex_) = false;                     // senders may use the socket
  bool pumping_ GUARDED_BY(mutex_) = false;  // the socket stays open until that thread is done
  bool blocked_ GUARDED_BY(mutex_) = false;  // the socket is full
  bool draining_ GUARDED_BY(mutex_) = false;
  int sendError_ GUARDED_BY(mutex_) = 0;
  uint64_t lastControlId_ GUARDED_BY(mutex_) = 0;
  RequestList refused_ GUARDED_BY(mutex_);
  Request* sending_ GUARDED_BY(mutex_) = nullptr;   // not all of its frame has left
  Request* deferred_ GUARDED_BY(mutex_) = nullptr;  // answered before its send returned
  ReplyOutcome deferredOutcome_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::client
