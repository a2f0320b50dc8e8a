#include "client/oss/connection/channel_mux.h"

#include <algorithm>
#include <cerrno>

#include "client/oss/data_worker.h"
#include "client/oss/request_router.h"

namespace trainfs::client {

void ChannelMux::addConnectionLoad(int requests) {
  load_.fetch_add(requests, std::memory_order_relaxed);
  if (options_.laneLoad != nullptr)
    options_.laneLoad->fetch_add(requests, std::memory_order_relaxed);
}

void ChannelMux::addLoad(ChannelState& channel, int requests) {
  channel.load.fetch_add(requests, std::memory_order_relaxed);
  worker_.load().fetch_add(requests, std::memory_order_relaxed);
  addConnectionLoad(requests);
}

template <typename Concerned>
void ChannelMux::takeOut(ChannelState& channel, RequestList& from, RequestList& to,
                         Concerned concerned) {
  for (Request* next = from.first(); next != nullptr;) {
    Request* request = std::exchange(next, next->next);
    if (!concerned(*request)) continue;
    from.remove(request);
    to.pushBack(request);
    addLoad(channel, -1);
  }
}

// A sender or the kernel is using the request's memory.
bool ChannelMux::isHalfway(const Request* request, const Request* reading) const {
  return request == sending_ || request == reading || request == deferred_;
}

bool ChannelMux::isHalfway(const ChannelState& channel, const Request* reading) const {
  for (const Request* request = channel.sent.first(); request != nullptr; request = request->next)
    if (isHalfway(request, reading)) return true;
  return false;
}

ChannelMux::Enqueued ChannelMux::enqueue(ChannelState& channel, Request* request) {
  MutexLock lock(mutex_);
  if (worker_.stopping()) return {};
  addLoad(channel, 1);
  const bool first = channel.queue.empty();
  const bool startsWatch = request->replica.route != nullptr && !needsWatch();
  if (startsWatch) watched_.store(true, std::memory_order_release);
  request->channel = &channel;
  request->grant = GrantStep::kUnchecked;
  channel.queue.pushBack(request);
  schedule(channel);
  const Enqueued enqueued{.accepted = true,
                          .sendable = open_ && channel.phase == ChannelPhase::kOpen,
                          .unwanted = request->canBeLeftOut()};
  lock.unlock();
  if (first && !enqueued.sendable) options_.review();  // with a queue, it is being opened already
  if (startsWatch) options_.attend();
  return enqueued;
}

void ChannelMux::attach(ChannelState& channel) {
  MutexLock lock(mutex_);
  channels_.push_back(&channel);
  if (channel.queue.empty()) return;
  addConnectionLoad(static_cast<int>(channel.queue.size()));
  watched_.store(true, std::memory_order_release);
  lock.unlock();
  options_.review();
}

void ChannelMux::release(ChannelState& channel, ChannelMove move) {
  MutexLock lock(mutex_);
  channel.move = std::max(channel.move, move);
  lock.unlock();
  options_.review();
}

RequestList ChannelMux::detach(ChannelState& channel, uint32_t portCount) {
  RequestList misrouted;
  MutexLock lock(mutex_);
  takeOut(channel, channel.queue, misrouted,
          [=](const Request& request) { return request.portCount != portCount; });
  addConnectionLoad(-static_cast<int>(channel.queue.size()));
  std::erase(channels_, &channel);
  std::erase(scheduled_, &channel);
  channel.scheduled = false;
  channel.move = ChannelMove::kNone;
  lock.unlock();
  options_.attend();  // it may have been the last one
  return misrouted;
}

// ---- Sending ----

void ChannelMux::schedule(ChannelState& channel) {
  const bool hasWork = !channel.queue.empty() || channel.phase == ChannelPhase::kHelloDue;
  if (hasWork && !std::exchange(channel.scheduled, true)) scheduled_.push_back(&channel);
}

void ChannelMux::pump() {
  bool attention = false, abandoned = false;
  MutexLock lock(mutex_);
  if (pumping_ || blocked_ || !open_) return;
  pumping_ = true;
  while (open_ && !blocked_ && startNext()) {
    lock.unlock();
    FrameWriter::Parts parts;
    const ssize_t sent = socket_.send(writer_->unsent(parts));
    const int error = sent < 0 ? errno : 0;
    lock.lock();
    if (error == EAGAIN) {
      blocked_ = attention = true;
    } else if (error != 0 && error != EINTR) {
      sendError_ = error;
      open_ = false;
    } else if (error == 0) {
      writer_->advance(sent);
      if (!writer_->isDone() || sending_ == nullptr) continue;
      attention |= deferred_ == sending_;
      abandoned |= sending_->channel->phase == ChannelPhase::kAbandoned;
      sending_ = nullptr;
    }
  }
  pumping_ = false;
  attention |= !refused_.empty();
  attention |= !open_;  // the worker may be waiting to close the socket
  lock.unlock();
  if (abandoned) options_.review();
  if (attention) options_.attend();
}

// True if there is a frame to send, or the rest of one.
bool ChannelMux::startNext() {
  if (!writer_->isDone()) return true;
  while (!draining_ && !scheduled_.empty()) {
    ChannelState& channel = *scheduled_.front();
    scheduled_.erase(scheduled_.begin());
    channel.scheduled = false;
    if (!startFrame(channel)) continue;
    schedule(channel);
    return true;
  }
  return false;
}

// If the channel cannot send now, the event that changes this schedules it again.
bool ChannelMux::startFrame(ChannelState& channel) {
  if (channel.phase == ChannelPhase::kHelloDue) {
    channel.phase = ChannelPhase::kGreeting;
    startControl(channel, BulkOp::kHello, channelLane(channel.key.ost, channel.key.lane), nullptr);
    return true;
  }
  if (channel.phase != ChannelPhase::kOpen || channel.move != ChannelMove::kNone) return false;
  RequestList& queue = channel.queue;
  // These checks belong here, where the session in which the request would be sent is fixed.
  while (!queue.empty()) {
    Request& first = *queue.first();
    if (first.isFence() || router_.isRefused(first)) {
      refused_.pushBack(queue.popFront());
    } else if (channel.sent.size() + channel.orphans >= options_.window) {
      return false;
    } else if (first.replica.route != nullptr && !stampEpoch(first)) {
      worker_.park(queue.popFront(), {});
    } else {
      break;
    }
    addLoad(channel, -1);
  }
  if (queue.empty()) return false;
  GrantTable* grants = neededGrants();
  if (grants != nullptr && channel.grants.mustWait(*grants, queue, !channel.sent.empty(),
                                                   options_.window, options_.review))
    return false;
  if (queue.first()->op == BulkOp::kWrite) {
    const auto step = channel.reservation.beforeWrite();
    if (step == WriteReservation::Step::kWait) return false;
    if (step == WriteReservation::Step::kReserve) {
      startControl(channel, BulkOp::kReserve, queue.first()->payloadBytes, queue.first());
      return true;
    }
  }
  sending_ = queue.popFront();
  channel.sent.pushBack(sending_);
  sending_->sent = true;
  sending_->sentAt = std::chrono::steady_clock::now();
  sending_->sentGrants = writer_->startRequest(*sending_);
  return true;
}

void ChannelMux::startControl(ChannelState& channel, BulkOp op, uint32_t lane,
                              const Request* write) {
  channel.controlId = options_.shared ? ++lastControlId_ : 0;
  writer_->startControl(channel, op, lane, write);
}

// ---- The socket ----

GrantTable* ChannelMux::neededGrants() const {
  return socket_.security().needsGrants ? router_.keys().grants() : nullptr;
}

void ChannelMux::startSending() {
  const GrantTable* grants = neededGrants();
  writer_ = std::make_unique<FrameWriter>(options_.shared, grants);
  const MutexLock lock(mutex_);
  open_ = true;
}

bool ChannelMux::stopSending(bool onlyIfUnused) {
  const MutexLock lock(mutex_);
  if (onlyIfUnused && load() > 0) return false;
  open_ = false;  // a request that comes now waits for the next socket
  return true;
}

std::optional<int> ChannelMux::leaveSocket() {
  const MutexLock lock(mutex_);
  if (pumping_) return std::nullopt;
  for (ChannelState* channel : channels_)
    if (channel->close()) router_.changeUnanswered();
  sending_ = deferred_ = nullptr;
  writer_.reset();
  blocked_ = draining_ = false;
  return std::exchange(sendError_, 0);
}

ChannelMux::SendStatus ChannelMux::status() {
  const MutexLock lock(mutex_);
  return {.error = sendError_, .blocked = blocked_, .hasChannels = !channels_.empty()};
}

void ChannelMux::unblock() {
  MutexLock lock(mutex_);
  blocked_ = false;
  lock.unlock();
  pump();
}

ChannelMux::Drained ChannelMux::setDraining(bool draining) {
  const auto isAnswered = [](const ChannelState* channel) { return channel->sent.empty(); };
  const MutexLock lock(mutex_);
  return {.wasDraining = std::exchange(draining_, draining),
          .allAnswered = draining && std::ranges::all_of(channels_, isAnswered)};
}

void ChannelMux::shrinkTlsIfUnused() {
  const MutexLock lock(mutex_);
  if (!pumping_ && load() == 0) socket_.security().stream->tls().shrink();
}

// ---- Channels ----

std::vector<ChannelState*> ChannelMux::channels() {
  const MutexLock lock(mutex_);
  return channels_;
}

ChannelMux::ChannelStatus ChannelMux::inspect(ChannelState& channel, const Request* reading) {
  const MutexLock lock(mutex_);
  const bool answered = channel.phase == ChannelPhase::kOpen && channel.sent.empty();
  const bool closes = (channel.phase == ChannelPhase::kAbandoned && !isHalfway(channel, reading)) ||
                      (channel.move != ChannelMove::kNone && answered);
  if (closes && channel.close()) router_.changeUnanswered();
  return {channel.phase, channel.move, !channel.queue.empty(), channel.grants.isFetching()};
}

void ChannelMux::sendHello(ChannelState& channel, Session session) {
  MutexLock lock(mutex_);
  channel.session = session;
  channel.phase = ChannelPhase::kHelloDue;
  schedule(channel);
  lock.unlock();
  pump();
}

void ChannelMux::open(ChannelState& channel) {
  MutexLock lock(mutex_);
  channel.phase = ChannelPhase::kOpen;
  const bool moving = channel.move != ChannelMove::kNone;
  schedule(channel);
  lock.unlock();
  if (moving) options_.review();
  pump();
}

void ChannelMux::abandon(ChannelState& channel) {
  MutexLock lock(mutex_);
  channel.phase = ChannelPhase::kAbandoned;
  lock.unlock();
  options_.review();
}

void ChannelMux::finishGrantFetch(ChannelState& channel) {
  MutexLock lock(mutex_);
  if (!channel.grants.finish(channel.queue)) return;
  schedule(channel);
  lock.unlock();
  channel.progress.at = std::chrono::steady_clock::now();  // the OST has not caused the wait
  pump();
}

// ---- Replies ----

std::pair<ChannelState*, Request*> ChannelMux::findAddressee(const BulkHeader& header) {
  const Session session{SessionId{header.session}, header.epoch};
  const MutexLock lock(mutex_);
  for (ChannelState* channel : channels_) {
    if (options_.shared && (channel->key.ost != header.ost || channel->session != session))
      continue;
    const bool control = header.requestId == channel->controlId;
    if (channel->phase == ChannelPhase::kGreeting && header.op == BulkOp::kHello && control)
      return {channel, nullptr};
    if (channel->phase != ChannelPhase::kOpen || header.op == BulkOp::kHello) continue;
    if (header.op == BulkOp::kReserve) {
      if (control) return {channel, nullptr};
      continue;
    }
    // Replies mostly come in order, so this looks at one or two.
    Request* request = channel->sent.first();
    while (request != nullptr && request->id != header.requestId) request = request->next;
    // A deferred request is answered already and can complete at any moment, so a second reply
    // must not be received into it.
    if (request != nullptr && request != deferred_) return {channel, request};
    if (request == nullptr && channel->orphans > 0) orphanAnswered(*channel);
  }
  return {};
}

// The reply to a request that has moved frees its place in the window.
void ChannelMux::orphanAnswered(ChannelState& channel) {
  --channel.orphans;
  channel.progress.at = std::chrono::steady_clock::now();
  // Without this sample, the timeout would never adapt to an OST that has become slower.
  if (TimePoint sentAt = std::exchange(channel.progress.orphanSentAt, {}); sentAt != TimePoint{})
    router_.replicas().noteLatency(channel.key.ost, channel.progress.at - sentAt);
  schedule(channel);
}

void ChannelMux::reserved(ChannelState& channel, bool waited) {
  MutexLock lock(mutex_);
  channel.reservation.answered(waited);
  schedule(channel);
  lock.unlock();
  pump();
}

void ChannelMux::settle(Request* request, ReplyOutcome outcome) {
  ChannelState& channel = *request->channel;
  MutexLock lock(mutex_);
  if (std::exchange(outcome.congested, false)) channel.reservation.congested();
  if (request == sending_) {
    // The reply was faster than the return of the send, or came before its end. An earlier request
    // that waits like this is free now, because only one is being sent at a time.
    Request* earlier = std::exchange(deferred_, request);
    const ReplyOutcome earlierOutcome = std::exchange(deferredOutcome_, outcome);
    lock.unlock();
    if (earlier != nullptr) settle(earlier, earlierOutcome);
    return;
  }
  if (request == deferred_) deferred_ = nullptr;
  channel.sent.remove(request);
  if (outcome.needsGrant)
    GrantWait::requeueDenied(channel.queue, request);
  else
    addLoad(channel, -1);
  schedule(channel);
  const bool more = !channel.queue.empty();
  const bool closing =
      draining_ || channel.phase != ChannelPhase::kOpen || channel.move != ChannelMove::kNone;
  lock.unlock();
  if (closing) options_.review();
  if (more) pump();
  if (outcome.needsGrant) return;
  if (outcome.again) {
    request->sent = false;  // refused
    return worker_.park(request, outcome.delay);
  }
  if (const ReplicaState& replica = request->replica; replica.route != nullptr) {
    if (request->isChange() && replica.route->resume()) router_.unpark();
    if (request->op == BulkOp::kRead && outcome.error == 0)
      replica.health->succeeded(replica.routedAt, request->answeredAt,
                                request->answeredAt - request->sentAt, request->there.disk);
  }
  worker_.count(*request, outcome.error);
  worker_.finish(request, outcome.error);
}

void ChannelMux::finishDeferred() {
  MutexLock lock(mutex_);
  if (deferred_ == nullptr || deferred_ == sending_) return;
  Request* request = deferred_;
  const ReplyOutcome outcome = deferredOutcome_;
  lock.unlock();
  settle(request, outcome);
}

// ---- Requests that leave without a reply ----

ChannelMux::Taken ChannelMux::takeUnwanted(const Request* reading) {
  Taken taken;
  const MutexLock lock(mutex_);
  for (ChannelState* channel : channels_) {
    takeOut(*channel, channel->sent, taken.requests, [&](const Request& request) {
      mutex_.assertHeld();
      if (request.op != BulkOp::kRead || !request.operation->isUnwanted()) return false;
      taken.stuck |= isHalfway(&request, reading);
      return !isHalfway(&request, reading);
    });
    takeOut(*channel, channel->queue, taken.requests,
            [](const Request& request) { return request.canBeLeftOut(); });
    schedule(*channel);
  }
  return taken;
}

bool ChannelMux::takeLate(ChannelState& channel, const std::function<bool(const Request&)>& late,
                          const Request* reading, Taken& taken) {
  const MutexLock lock(mutex_);
  takeOut(channel, channel.queue, taken.requests, std::cref(late));
  schedule(channel);
  taken.stuck = channel.phase == ChannelPhase::kAbandoned && isHalfway(channel, reading);
  for (const Request* request = channel.sent.first(); request != nullptr; request = request->next)
    if (late(*request)) return true;
  return false;
}

std::optional<ChannelMux::Taken> ChannelMux::takeMoving(ReplicaWatch& watch, TimePoint now,
                                                        TimePoint lastReply,
                                                        const Request* reading) {
  Taken taken;
  const auto leave = [&](Request& request, bool inFlight, std::optional<ReadMove> reason) {
    mutex_.assertHeld();
    if (isHalfway(&request, reading)) {
      taken.stuck |= &request == sending_ || &request == reading;
      return;
    }
    ChannelState& channel = *request.channel;
    (inFlight ? channel.sent : channel.queue).remove(&request);
    addLoad(channel, -1);
    if (inFlight) {
      if (channel.orphans++ == 0 && reason) channel.progress.orphanSentAt = request.sentAt;
      if (request.modifiesObjects()) router_.changeUnanswered();
      request.id = router_.newRequestId();  // the late reply must not match if the request returns
    }
    if (reason) {
      request.sent = false;
      router_.replicas().leave(request, *reason, now);
    }
    taken.requests.pushBack(&request);
  };
  const MutexLock lock(mutex_);
  for (ChannelState* channel : channels_) {
    watch.check(*channel, std::cref(leave));
    schedule(*channel);
  }
  if (!watch.canRest(lastReply) && !channels_.empty()) return taken;
  watched_.store(false, std::memory_order_release);
  return std::nullopt;
}

void ChannelMux::fail(RequestList requests, int error) {
  while (Request* request = requests.popFront())
    worker_.finish(request, request->canBeLeftOut() ? EINTR : error);
}

void ChannelMux::failRefused() {
  MutexLock lock(mutex_);
  RequestList refused = std::exchange(refused_, {});
  lock.unlock();
  RequestList failed;
  while (Request* request = refused.popFront()) {
    if (request->isFence())
      worker_.finish(request, 0);  // its channel was open
    else
      failed.pushBack(request);
  }
  fail(std::move(failed), EIO);
}

// A read of a replicated chain first gets time to try the other members.
void ChannelMux::denyQueued(ChannelState& channel) {
  const TimePoint triedOthersIfBefore = std::chrono::steady_clock::now() - 4 * kReadTimeoutMost;
  RequestList denied;
  MutexLock lock(mutex_);
  takeOut(channel, channel.queue, denied, [=](const Request& request) {
    if (request.isFence()) return false;
    return request.op != BulkOp::kRead || request.replica.route == nullptr ||
           isParityGroup(request.chain) || request.started < triedOthersIfBefore;
  });
  lock.unlock();
  fail(std::move(denied), EACCES);
}

void ChannelMux::failAll() {
  RequestList failed;
  MutexLock lock(mutex_);
  for (ChannelState* channel : channels_)
    takeOut(*channel, channel->queue, failed, [](const Request&) { return true; });
  failed.append(refused_);
  lock.unlock();
  while (Request* request = failed.popFront()) worker_.finish(request, ESHUTDOWN);
}

}  // namespace trainfs::client
