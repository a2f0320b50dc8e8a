#include "oss/peer/peer_link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <mutex>
#include <utility>

#include "oss/loop/socket_writer.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

namespace {

// Time is counted in ticks, so that a sender that was paused itself does not blame its peer.
constexpr uint32_t kSilentTicksMax = 4;
// A peer that has accepted the connection is reachable, and may have many handshakes to make.
constexpr uint32_t kHandshakeTicksMax = 12;
constexpr uint32_t kIdleTicksMax = 60;
// For each member that a request passes, so that the one before a hung disk gives up first.
constexpr uint32_t kCallTicksMax = 120;
constexpr size_t kCallsPerSendMax = 32;
constexpr std::chrono::milliseconds kReconnectAfter{50}, kReconnectAfterRefusal{250};

// Nothing if the name has not been resolved yet; then the lookup goes on in the background.
std::optional<SocketAddress> knownAddress(const std::string& host, uint16_t port,
                                          uint32_t attempt) {
  if (auto address = numericAddress(host, port)) return address;
  std::mutex mutex;
  std::vector<SocketAddress> addresses;
  NameResolver().resolve(host, [&](const Resolution& found) {
    const std::scoped_lock lock(mutex);
    addresses = found.addresses;
  });
  const std::scoped_lock lock(mutex);
  if (addresses.empty()) return std::nullopt;
  SocketAddress address = addresses[attempt % addresses.size()];
  address.setPort(port);
  return address;
}

}  // namespace

PeerLink::PeerLink(Reactor& reactor, std::shared_ptr<auth::Keyring> keyring, Target target)
    : reactor_(reactor),
      keyring_(std::move(keyring)),
      target_(std::move(target)),
      queued_(reactor),
      sendOver_(reactor) {}

bool PeerLink::mayBeReplaced() const {
  const auto pause = refusal_.empty() && !peerIsBusy_ ? kReconnectAfter : kReconnectAfterRefusal;
  return closedAt_ && std::chrono::steady_clock::now() - *closedAt_ >= pause;
}

// While keys change, one end may have an older policy for some seconds, which must not take a
// member out of its chains. A server whose key is really invalid loses its lease. A server that
// says that it is busy is not unreachable either.
int PeerLink::errorOfUnsent() const {
  return refusal_.empty() && !peerIsBusy_ ? EHOSTUNREACH : EAGAIN;
}

Task<PeerReply> PeerLink::call(const PeerRequest& request, const std::atomic<bool>& ended) {
  if (closedAt_) co_return PeerReply{.error = errorOfUnsent()};
  Call call{&request, &ended, Event(reactor_)};
  calls_[nextId_++] = &call;
  idleTicks_ = 0;
  queued_.pulse();
  co_await call.done;
  co_return std::move(call.reply).value_or(PeerReply{.error = ECONNRESET});
}

// The kernel may still be reading the data of a call that is being sent; send() completes it.
PeerLink::Calls::iterator PeerLink::complete(Calls::iterator call, PeerReply reply) {
  if (!call->second->reply) call->second->reply = std::move(reply);
  if (call->second->state == Call::State::kSending) return std::next(call);
  call->second->done.set();
  return calls_.erase(call);
}

void PeerLink::cancelEnded() {
  for (auto call = calls_.begin(); call != calls_.end();)
    call = *call->second->ended ? complete(call, {.error = ESTALE}) : std::next(call);
}

void PeerLink::close(int error) {
  if (closedAt_) return;
  closedAt_ = std::chrono::steady_clock::now();
  if (stream_) shutdown(stream_->socket(), SHUT_RDWR);
  for (auto call = calls_.begin(); call != calls_.end();) {
    const bool unsent = call->second->state == Call::State::kQueued && error == ECONNRESET;
    call = complete(call, {.error = unsent ? errorOfUnsent() : error});
  }
  queued_.pulse();
}

void PeerLink::tick() {
  silentTicks_ = std::exchange(heard_, false) || calls_.empty() ? 0 : silentTicks_ + 1;
  idleTicks_ = calls_.empty() ? idleTicks_ + 1 : 0;
  bool hung = false, blocksCancelled = false;
  for (const auto& [id, call] : calls_) {
    hung |= ++call->ticks > kCallTicksMax * (call->request->hops + 1U);
    blocksCancelled |= call->reply && ++call->ticksCancelled > 1;
  }
  const bool silent = silentTicks_ >= std::max(kSilentTicksMax * target_.patience,
                                               connected_ && !greeted_ ? kHandshakeTicksMax : 0);
  timedOut_ |= silent;
  if (silent || hung)
    close(ETIMEDOUT);
  else if (blocksCancelled || idleTicks_ >= kIdleTicksMax || (retiring_ && calls_.empty()))
    close(ECONNRESET);
  else if (greeted_ && !closedAt_)
    review();
}

void PeerLink::review() {
  auto [standing, reason] = stream_->review(*keyring_);
  retiring_ |= standing != Stream::Standing::kGood;
  if (standing != Stream::Standing::kRefused) return;
  refusal_ = std::move(reason);
  close(ECONNRESET);
}

Task<> PeerLink::run() {
  if (co_await establish()) {
    PeerReader reader(*stream_);
    greeted_ = co_await greet(reader);
    if (greeted_) {
      spawn(send());
      co_await receive(reader);
      close(ECONNRESET);
      co_await sendOver_;
    }
    if (!reader.error().empty())
      spdlog::debug("connection to the OSS at {}: {}", hostPortText({target_.host, target_.port}),
                    reader.error());
  }
  close(ECONNRESET);
  stream_.reset();
}

// Connects with the key if there is one, and without if either end has none and that is allowed.
Task<bool> PeerLink::establish() {
  using Step = auth::Handshake::Step;
  auto credential = keyring_->credential();
  if (credential) {
    if (!co_await connect()) co_return false;
    const Step step = co_await authenticate();
    if (step != Step::kNoTls || closedAt_) co_return step == Step::kDone && !closedAt_;
  }
  if (!keyring_->allowsPlain()) {
    refusal_ = credential ? "that server has no key" : "this server has no key";
    co_return false;
  }
  if (!co_await connect()) co_return false;
  stream_->secure({.link = {.own = std::move(credential)}});
  co_return true;
}

// tick() is the timeout.
Task<auth::Handshake::Step> PeerLink::authenticate() {
  using Step = auth::Handshake::Step;
  auth::Handshake handshake(stream_->socket(), keyring_,
                            {.side = auth::Handshake::Side::kClient,
                             .service = auth::Service::kBulk,
                             .wantsEncryption = target_.encrypt});
  Step step = handshake.step();
  for (; step == Step::kWantRead || step == Step::kWantWrite; step = handshake.step()) {
    co_await reactor_.poll(stream_->socket(), step == Step::kWantRead ? POLLIN : POLLOUT);
    if (closedAt_) co_return Step::kFailed;
  }
  if (step == Step::kDone) stream_->secure(handshake.take());
  if (step == Step::kRefused) refusal_ = handshake.error();
  peerIsBusy_ = handshake.isPeerBusy();
  if (step == Step::kFailed)
    spdlog::debug("connection to the OSS at {}: {}", hostPortText({target_.host, target_.port}),
                  handshake.error());
  heard_ |= step != Step::kFailed;
  co_return step;
}

Task<bool> PeerLink::connect() {
  const auto address = knownAddress(target_.host, target_.port, target_.attempt);
  if (!address) co_return false;
  const int fd = socket(address->storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) co_return false;
  stream_ = std::make_unique<Stream>(reactor_, Descriptor(fd));
  const int yes = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  if (::connect(fd, address->get(), address->bytes) != 0 && errno != EINPROGRESS) co_return false;
  const int events = co_await reactor_.poll(fd, POLLOUT);
  connected_ = events > 0 && (events & (POLLERR | POLLHUP)) == 0 && !closedAt_;
  co_return connected_;
}

Task<bool> PeerLink::greet(PeerReader& reader) {
  BulkHeader hello{.version = kBulkVersionShared, .op = BulkOp::kPeerHello};
  sealHead(hello, {});
  SocketWriter writer(*stream_);
  writer.add(std::as_bytes(std::span(&hello, 1)));
  if (!co_await writer.flush()) co_return false;
  if (!co_await reader.receive(std::as_writable_bytes(std::span(&hello, 1)))) co_return false;
  heard_ = true;
  if (!checkHead(hello, {}).empty()) co_return false;
  if (isNotice(hello, kBulkNoticeKeyNeeded)) refusal_ = "that server requires a key";
  co_return (hello.op == BulkOp::kPeerHello) && (hello.status == BulkStatus::kOk);
}

Task<> PeerLink::send() {
  SocketWriter writer(*stream_);
  while (!closedAt_) {
    std::vector<std::vector<std::byte>> heads;
    const uint64_t first = nextToSend_;
    for (auto call = calls_.lower_bound(first);
         call != calls_.end() && heads.size() < kCallsPerSendMax; ++call) {
      const PeerRequest& request = *call->second->request;
      call->second->state = Call::State::kSending;
      nextToSend_ = call->first + 1;
      writer.add(heads.emplace_back(encodePeerRequest(call->first, request)));
      if (request.data.empty()) continue;
      writer.add(request.data);
      if (request.data.size() >= kMiB / 2) break;  // so that its caller is not held by later ones
    }
    if (heads.empty()) {
      co_await queued_;
      continue;
    }
    if (!co_await writer.flush()) close(ECONNRESET);
    for (auto call = calls_.lower_bound(first);
         call != calls_.end() && call->first < nextToSend_;) {
      call->second->state = Call::State::kSent;
      call = call->second->reply ? complete(call, {}) : std::next(call);
    }
  }
  sendOver_.set();
}

Task<> PeerLink::receive(PeerReader& reader) {
  PeerHeader header;
  for (std::vector<uint64_t> words; co_await reader.receiveHead(header, words, true);) {
    PeerReply reply = decodePeerReply(header);
    reply.words = words;
    reply.data.resize(header.dataBytes);
    if (!co_await reader.receive(reply.data)) break;
    heard_ = true;
    retiring_ |= header.id == 0 && reply.error == EAGAIN;
    const auto call = calls_.find(header.id);
    if (call != calls_.end() && call->second->state != Call::State::kQueued)
      complete(call, std::move(reply));
  }
}

}  // namespace trainfs::oss
