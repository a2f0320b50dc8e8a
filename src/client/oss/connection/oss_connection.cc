#include "client/oss/connection/oss_connection.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "client/oss/data_worker.h"
#include "client/oss/request_router.h"

namespace trainfs::client {

namespace {

// For connecting, and again for the reply to a hello.
constexpr std::chrono::seconds kGreetingTimeout{10};
// How often a connection asks again while the worker has all the sockets that it may have.
constexpr std::chrono::milliseconds kSocketPoll{20};
// How long a socket with outdated keys waits for its replies. The next one resends the rest.
constexpr std::chrono::seconds kReplaceDrainMax{1};
// After a key file is replaced, hellos are denied until the client has a session for the new key.
constexpr std::chrono::seconds kHelloDenialGrace{30};

}  // namespace

OssConnection::OssConnection(DataWorker& worker, RequestRouter& router, OssAddress address,
                             std::string name, uint32_t window, uint32_t lane)
    : worker_(worker),
      router_(router),
      address_(std::move(address)),
      name_{.text = std::move(name), .shared = address_.shared},
      socket_(*this, router.keys(), router.resolver(), address_.links != nullptr),
      link_(address_.links, lane),
      mux_(worker, router, socket_,
           {.shared = address_.shared,
            .window = window,
            .laneLoad = address_.links ? &address_.links->load(lane) : nullptr,
            .attend = [this] { worker_.attend(*this); },
            .review = [this] { review(); }}),
      rules_(router.replicas(), name_),
      watch_(router.replicas(), [this](TimePoint now) { return socket_.receivedAt(now); }) {}

void OssConnection::probe(OssLinks::Link link) {
  link_.makeProbe(link);
  probeDue_ = true;
  worker_.attend(*this);
}

void OssConnection::review() {
  reviewWanted_.store(true, std::memory_order_release);
  worker_.attend(*this);
}

// Only the earliest time is kept: the review that it causes asks for the later ones again.
void OssConnection::wakeAt(TimePoint when) {
  if (wakeAt_ && *wakeAt_ <= when) return;
  wakeAt_ = when;
  worker_.wakeAt(*this, when);
}

void OssConnection::timerExpired(TimePoint when) {
  if (wakeAt_ != when) return;
  wakeAt_.reset();
  review();
}

void OssConnection::attend() {
  mux_.failRefused();
  watchReplicas();  // first, because its timer is the earliest
  socket_.useResolved();
  if (socket_.isReady()) mux_.finishDeferred();
  if (!socket_.isIdle() && !socket_.isClosing()) checkSocket();
  if (socket_.isReady() && mux_.status().blocked) socket_.awaitWritable();
  if (socket_.isClosing()) tryClose();
  if (socket_.isClosing()) return;
  if (socket_.isIdle() && worker_.stopping()) return mux_.failAll();
  if (std::exchange(probeDue_, false)) return startConnecting();
  const bool wanted = reviewWanted_.exchange(false, std::memory_order_acq_rel);
  if (wanted || !socket_.isReady())
    for (ChannelState* channel : mux_.channels()) tend(*channel);
}

// ---- Opening the socket ----

void OssConnection::startConnecting() {
  const TimePoint now = std::chrono::steady_clock::now();
  if (now < backoff_.nextAttempt()) return wakeAt(backoff_.nextAttempt());
  if (!worker_.claimSocket(*this)) return wakeAt(now + kSocketPoll);
  connectBy_ = now + kGreetingTimeout;
  wakeAt(connectBy_);
  if (address_.links) {
    link_.choose(now);
    if (!link_.isProbe()) router_.probeLinks(address_, now);
  }
  socket_.connect(worker_.ring(), address_.links ? link_.host() : address_.host, address_.tcpPort,
                  [self = shared_from_this()] { self->worker_.attend(*self); });
}

void OssConnection::socketReady() {
  lastUsed_ = std::chrono::steady_clock::now();
  reader_ = std::make_unique<ReplyReader>();
  mux_.startSending();
  if (address_.links) {
    // The socket is new, so it takes the frame at once. If the send fails, so does the receive.
    BulkHeader frame = link_.startIdentifying(frameVersion());
    iovec part{&frame, sizeof frame};
    if (socket_.send({&part, 1}) < 0)
      spdlog::debug("{}: send: {}", name_.text, std::strerror(errno));
  }
  armReceive();
  review();
}

void OssConnection::connectFailed(SecureSocket::Failure failure, const std::string& reason) {
  using enum SecureSocket::Failure;
  if (failure == kNetwork) return breakOff(reason);
  if (failure == kServerHasNoKey) {
    probeDue_ = link_.isProbe();
    return closeQuietly(reason);
  }
  // A revoked or expired key does not recover, so its requests must not wait for ever.
  if (failure == kOwnKey)
    for (ChannelState* channel : mux_.channels()) mux_.denyQueued(*channel);
  keyProblem(reason);
}

void OssConnection::identified(const BulkHeader& header) {
  const auto identity = link_.checkIdentity(header, std::chrono::steady_clock::now());
  if (identity == LinkChoice::Identity::kWrongServer)
    return breakOff("the server at this address does not have the expected OST");
  if (identity == LinkChoice::Identity::kLinkCameUp) {
    spdlog::info("OSS at {}: using its address {}", address_.host, link_.host());
    router_.noteLinks(address_.links->upCount());
    router_.reviewConnections();
  }
  if (link_.isProbe()) return closeQuietly("the probe has succeeded");
  review();
}

// ---- Closing the socket ----

// Closes a socket that is broken, late or no longer needed.
void OssConnection::checkSocket() {
  if (worker_.stopping()) return closeQuietly("shutting down");
  const auto status = mux_.status();
  if (!status.hasChannels && !link_.isProbe()) return closeQuietly("no OST uses it");
  // These two also end the receive, which first delivers the server's notice if there is one.
  if (status.error != 0 && status.error != EPIPE && status.error != ECONNRESET)
    return breakOff(std::strerror(status.error));
  const TimePoint now = std::chrono::steady_clock::now();
  if (replaceSocket(now) || leaveWrongLink(now)) return;
  if (!carriesChannels())
    return now >= connectBy_ ? breakOff("timed out while connecting") : wakeAt(connectBy_);
  if (now >= lastUsed_ + worker_.idleTimeout()) {
    if (closeIfUnused()) return;
    lastUsed_ = now;
  }
  wakeAt(lastUsed_ + worker_.idleTimeout());
}

bool OssConnection::closeIfUnused() {
  if (!socket_.isReady() || !mux_.stopSending(/*onlyIfUnused=*/true)) return false;
  closeQuietly("idle");
  return true;
}

void OssConnection::checkKey(TimePoint now) {
  if (!socket_.isReady() || link_.isProbe()) return;
  if (socket_.security().stream && now - lastUsed_ >= kKeyCheckInterval) mux_.shrinkTlsIfUnused();
  const auto replace = router_.keys().mustReplace(socket_.security());
  if (replace == BulkKeys::Replace::kNo || closeIfUnused()) return;
  socket_.scheduleReplacement(replace, now);
  review();
}

// Stops sending, and closes the socket when the replies are in. Returns true once that has begun.
bool OssConnection::replaceSocket(TimePoint now) {
  const auto replaceAt = socket_.replaceAt();
  if (!replaceAt) return false;
  if (now < *replaceAt) {
    wakeAt(*replaceAt);
    return false;
  }
  if (mux_.setDraining(true).allAnswered || now >= *replaceAt + kReplaceDrainMax)
    closeQuietly("its keys are outdated");
  else
    wakeAt(*replaceAt + kReplaceDrainMax);
  return true;
}

// Closes the socket if its lane belongs to another link now. The channels stay with the connection,
// so their hellos on the next socket order what they resend. Returns true if it is closing.
bool OssConnection::leaveWrongLink(TimePoint now) {
  if (!address_.links || link_.isProbe()) return false;
  const bool misplaced = link_.isMisplaced();
  const auto [wasDraining, allAnswered] = mux_.setDraining(misplaced);
  if (!misplaced) {
    if (wasDraining) mux_.pump();
    return false;
  }
  if (!wasDraining) link_.startDraining(now);
  if (const auto until = link_.drainsUntil(now); until && !allAnswered) {
    wakeAt(*until);
    return false;
  }
  closeQuietly("moving to another address");
  return true;
}

void OssConnection::linkFailed(const std::string& reason) {
  if (worker_.stopping() || !link_.failed(std::chrono::steady_clock::now())) return;
  spdlog::warn("OSS at {}: its address {} has failed: {}; trying its other addresses",
               address_.host, link_.host(), reason);
  router_.reviewConnections();
}

// A reset comes from the server, so it shows that the link works.
void OssConnection::socketFailed(int error) {
  if (error != 0 && error != ECONNRESET && error != EPIPE) linkFailed(std::strerror(error));
}

// A key can be installed at any moment, so the connection retries as if the OSS were unreachable.
void OssConnection::keyProblem(const std::string& problem) {
  if (!keyComplained_ && !link_.isProbe())
    keyComplained_ = router_.keys().report(name_.text, problem);
  complained_ = true;
  breakOff(problem);
}

void OssConnection::breakOff(const std::string& reason) {
  if (!carriesChannels()) linkFailed(reason);
  const bool expected = worker_.stopping() || router_.isSessionEnding() || link_.isProbe();
  spdlog::log(complained_ || expected ? spdlog::level::debug : spdlog::level::warn, "{}{}: {}; {}",
              name_.text, address_.links ? " through " + link_.host() : "", reason,
              expected ? "closing" : "reconnecting");
  complained_ = !expected;
  backoff_.failed();
  const TimePoint now = std::chrono::steady_clock::now();
  for (ChannelState* channel : mux_.channels()) channel->progress.failedAt = now;
  beginClosing();
}

void OssConnection::closeQuietly(const std::string& reason) {
  spdlog::debug("{}: closing: {}", name_.text, reason);
  beginClosing();
}

void OssConnection::beginClosing() {
  mux_.stopSending(/*onlyIfUnused=*/false);
  socket_.beginClosing();
  worker_.attend(*this);
}

void OssConnection::operationCancelled() {
  worker_.attend(*this);
}

// The socket may close when no ring operation and no sender uses it any more. Only attend() calls
// this, so a completion never loses the socket or the reader while it runs.
void OssConnection::tryClose() {
  if (socket_.isBusy()) return;
  const auto sendError = mux_.leaveSocket();
  if (!sendError) return;
  socketFailed(*sendError);
  socket_.close();
  worker_.releaseSocket(*this);
  reader_.reset();
  link_.stopIdentifying();
  leaveOutUnwanted();
  watch_.makeDue();
  watchReplicas();
}

// ---- Channels ----

// Takes the channel's next step, if one is due.
void OssConnection::tend(ChannelState& channel) {
  using enum ChannelPhase;
  if (socket_.isClosing()) return;
  const auto session = router_.session(channel.key.mdt);
  const auto [phase, move, hasQueue, fetchesGrants] = mux_.inspect(channel, reading());
  if (phase == kClosed) {
    if (move != ChannelMove::kNone) return channel.relocate();
    if (hasQueue) openChannel(channel);
  } else if (phase == kAbandoned) {
    // The rest of the frame may never get through to an OSS that has gone.
    if (move == ChannelMove::kAtOnce) breakOff("the OST's address has changed");
  } else if (move == ChannelMove::kAtOnce) {
    abandon(channel, "the OST's address has changed");
  } else if (session != channel.session) {
    abandon(channel, "the client has a new session");
  } else if (phase != kOpen) {
    const TimePoint greetBy = channel.retry.greetBy;
    if (std::chrono::steady_clock::now() < greetBy) return wakeAt(greetBy);
    abandon(channel, "timed out waiting for the handshake");
  } else if (fetchesGrants) {
    mux_.finishGrantFetch(channel);
  }
}

void OssConnection::openChannel(ChannelState& channel) {
  const auto session = router_.session(channel.key.mdt);
  if (!session) return;  // setSession causes a review
  ChannelState::Retry& retry = channel.retry;
  if (retry.stale && retry.stale != session) retry.backoff.reset();
  const TimePoint now = std::chrono::steady_clock::now();
  if (now < retry.backoff.nextAttempt()) return wakeAt(retry.backoff.nextAttempt());
  retry.stale.reset();
  if (socket_.isIdle()) return startConnecting();
  if (!carriesChannels()) return;
  retry.greetBy = now + kGreetingTimeout;
  wakeAt(retry.greetBy);
  mux_.sendHello(channel, *session);
}

void OssConnection::greeted(ChannelState& channel, const BulkHeader& header) {
  using enum BulkStatus;
  const TimePoint now = std::chrono::steady_clock::now();
  if (header.status != kOk) backoff_.reset();  // the channel has its own
  if (header.status != kDenied) channel.retry.denied.reset();
  if ((header.status == kDenied || header.status == kStaleSession) && socket_.sessionRefused(now))
    review();
  switch (header.status) {
    case kOk:
      break;
    case kDenied:
      return helloDenied(channel);
    case kStaleSession:
      return sessionRefused(channel);
    case kStaleChain:
      return abandon(channel, "the OSS does not serve this OST or chain version");
    case kRetry:
      return abandon(channel, "the OST cannot verify the session with the MDS yet",
                     socket_.mayAwaitBinding(now));
    default:
      return abandon(channel, fmt::format("handshake refused: status {}, error {}",
                                          static_cast<int>(header.status), header.errorCode));
  }
  if (complained_ || channel.retry.complained) spdlog::info("{}: reconnected", name_.of(channel));
  complained_ = keyComplained_ = channel.retry.complained = false;
  channel.progress.at = std::chrono::steady_clock::now();
  mux_.open(channel);
}

// The session itself may be valid, so this is not reported as its end.
void OssConnection::helloDenied(ChannelState& channel) {
  const TimePoint now = std::chrono::steady_clock::now();
  ChannelState::Retry& retry = channel.retry;
  if (std::exchange(retry.denied, channel.session) != channel.session) retry.deniedSince = now;
  abandon(channel, "the OSS denies this session to the mount's key");
  if (now - retry.deniedSince >= kHelloDenialGrace) mux_.denyQueued(channel);
}

// The session may become valid again: a new MDS leader can lift the fence that the last one set.
void OssConnection::sessionRefused(ChannelState& channel) {
  abandon(channel, "the session has ended");
  channel.retry.stale = channel.session;
  channel.retry.backoff.failedForLong();
  router_.staleSession(channel.session);
}

// Stops waiting for the channel's replies. Its next hello makes the OSS finish or drop what it has.
void OssConnection::abandon(ChannelState& channel, const std::string& reason, bool expected) {
  channel.retry.backoff.failed();
  channel.progress.failedAt = std::chrono::steady_clock::now();
  if (!address_.shared) return breakOff(reason);
  const bool quiet =
      expected || channel.retry.complained || channel.load == 0 || router_.isSessionEnding();
  spdlog::log(quiet ? spdlog::level::debug : spdlog::level::warn, "{}: {}; retrying",
              name_.of(channel), reason);
  channel.retry.complained |= !quiet;
  mux_.abandon(channel);
}

// ---- Receiving ----

void OssConnection::armReceive() {
  if (EncryptedStream* stream = socket_.security().stream.get())
    socket_.receive(stream->inbox());
  else if (reader_->reading() != nullptr)
    socket_.receiveAll(reader_->payloadParts());
  else
    socket_.receive(reader_->space());
}

void OssConnection::received(int result) {
  if (result == -EINTR || result == -EAGAIN) return armReceive();
  if (result <= 0) {
    socketFailed(-result);
    return streamEnded(result == 0 ? "the server closed the connection" : std::strerror(-result));
  }
  if (EncryptedStream* stream = socket_.security().stream.get()) {
    stream->filled(result);
    while (const size_t bytes = stream->decrypt(reader_->space(), reader_->isPayloadDue()))
      if (!takeReplies(bytes)) return;
    if (stream->hasFailed()) return streamEnded("TLS: " + stream->tls().error());
  } else if (!takeReplies(result)) {
    return;
  }
  armReceive();
}

void OssConnection::streamEnded(const std::string& reason) {
  mux_.load() == 0 && !link_.isIdentifying() ? closeQuietly(reason) : breakOff(reason);
}

// The reader has received that many bytes. Returns false if the connection is closing.
bool OssConnection::takeReplies(size_t bytes) {
  reader_->filled(bytes);
  for (std::string wrong;;) {
    switch (reader_->next(wrong)) {
      case ReplyReader::Found::kNothing:
        return true;
      case ReplyReader::Found::kMalformed:
        breakOff("malformed reply: " + wrong);
        return false;
      case ReplyReader::Found::kPayload:
        finishRead(reader_->finishPayload(), reader_->reply());
        break;
      case ReplyReader::Found::kHead:
        handleReply(reader_->reply());
        if (!socket_.isReady()) return false;
    }
  }
}

bool OssConnection::handleNotice(const BulkHeader& header) {
  if (isNotice(header, kBulkNoticeRefused)) {
    router_.connectionRefused(name_.text, header.lane);
    complained_ = true;
    link_.stopIdentifying();  // the link is not at fault
    breakOff("the OSS refused the connection");
  } else if (isNotice(header, kBulkNoticeIdle)) {
    closeQuietly("the OSS found it idle");
  } else if (isNotice(header, kBulkNoticeKeyNeeded)) {
    link_.stopIdentifying();
    if (socket_.security().link.own)
      breakOff("the OSS requires a key now");
    else
      keyProblem("the OSS accepts only connections with a key; " + router_.keys().advice());
  }
  return !socket_.isReady();
}

void OssConnection::handleReply(const ReplyHead& reply) {
  const BulkHeader& header = reply.header;
  socket_.security().countMessage(sizeof header + tailBytes(header) + header.payloadBytes);
  if (handleNotice(header)) return;
  if (link_.isIdentifying()) return identified(header);
  if (header.version != frameVersion())
    return breakOff(fmt::format("malformed reply: unexpected frame version {}", header.version));
  const auto [channel, request] = mux_.findAddressee(header);
  if (channel == nullptr) {
    // Harmless: a reply is taken once, and its memory is not touched again.
    spdlog::debug("{}: reply to request {}, which is not outstanding; ignored", name_.text,
                  header.requestId);
    reader_->skipPayload();
    return mux_.pump();  // the window may have opened
  }
  if (header.op == BulkOp::kHello) return greeted(*channel, header);
  if (header.op == BulkOp::kReserve) return mux_.reserved(*channel, header.lane != 0);
  if (auto wrong = matchReply(*request, reply); !wrong.empty())
    return breakOff("malformed reply: " + wrong);
  backoff_.reset();
  channel->retry.backoff.reset();
  lastUsed_ = channel->progress.at = request->answeredAt = std::chrono::steady_clock::now();
  request->there = decodeTimes(header.lane);
  if (header.status == BulkStatus::kStaleSession) {
    sessionRefused(*channel);  // the request stays and is resent under the next one
  } else if (header.status == BulkStatus::kDenied) {
    const bool renewed = router_.session(request->mdt) != channel->session;
    mux_.settle(request, ReplyRules::afterDenial(*request, socket_.security(),
                                                 router_.keys().grants() != nullptr, renewed));
  } else if (header.status != BulkStatus::kOk) {
    mux_.settle(request, rules_.afterRefusal(*request, header));
  } else if (request->op == BulkOp::kRead) {
    reader_->startPayload(*request);
  } else {
    if (request->op == BulkOp::kWrite) measureLink(*request, request->payloadBytes);
    ReplyRules::takeResults(*request, reply);
    mux_.settle(request, {});
  }
}

void OssConnection::finishRead(Request& request, const ReplyHead& reply) {
  request.channel->progress.at = request.answeredAt = std::chrono::steady_clock::now();
  measureLink(request, std::min(request.payloadBytes, reply.header.payloadBytes));
  router_.ports().noteReply(request, reply.extents[0]);
  mux_.settle(&request, rules_.afterRead(request, reply));
}

void OssConnection::measureLink(const Request& request, uint32_t bytes) {
  if (!address_.links) return;
  link_.transferred(bytes, request.sentAt + request.there.disk + request.there.rest,
                    request.answeredAt);
}

// ---- Requests that leave without a reply ----

void OssConnection::watchReplicas() {
  if (!mux_.needsWatch() || worker_.stopping()) return;
  const TimePoint now = std::chrono::steady_clock::now();
  if (!watch_.startRound(now, reading())) return wakeAt(watch_.nextRound());
  auto moving = mux_.takeMoving(watch_, now, lastUsed_, reading());
  if (!moving) return;
  wakeAt(watch_.nextRound());
  // Only closing the socket stops the kernel from using the request's memory.
  if (moving->stuck && socket_.isReady())
    breakOff("a partly transferred request moves to another copy");
  if (moving->requests.empty()) return;
  mux_.pump();
  while (Request* request = moving->requests.popFront()) worker_.park(request, {});
}

void OssConnection::failTaken(RequestList requests, int error) {
  if (requests.empty()) return;
  review();
  mux_.pump();
  mux_.fail(std::move(requests), error);
}

// The reply to a read that is left out is skipped. A read that is partly sent or received closes
// the socket.
void OssConnection::leaveOutUnwanted() {
  auto unwanted = mux_.takeUnwanted(reading());
  if (unwanted.stuck && socket_.isReady()) breakOff("a partly received read was cancelled");
  failTaken(std::move(unwanted.requests), EINTR);
}

void OssConnection::expire(const std::function<bool(const Request&)>& late) {
  ChannelMux::Taken expired;
  for (ChannelState* channel : mux_.channels()) {
    // The server may still use the memory of an unanswered request. So the channel closes first,
    // which returns the request to the queue, and the next call finds it there.
    if (!mux_.takeLate(*channel, late, reading(), expired) || !socket_.isReady()) continue;
    const char* reason = "no reply within soft_timeout, or the OST is lost";
    expired.stuck ? breakOff(reason) : abandon(*channel, reason);
  }
  failTaken(std::move(expired.requests), EIO);
}

}  // namespace trainfs::client
