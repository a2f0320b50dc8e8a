#include "oss/peer/peer_link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <iterator>
#include <mutex>
#include <utility>

#include "oss/loop/socket_writer.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

namespace {

// Time is counted in ticks, so that a sender that was paused itself does not blame its peer.
constexpr uint32_t kSilentTicksMax = 4;
constexpr uint32_t kIdleTicksMax = 60;
// For each member that a request passes, so that the one before a hung disk gives up first.
constexpr uint32_t kCallTicksMax = 120;
constexpr size_t kCallsPerSendMax = 32;
constexpr std::chrono::milliseconds kReconnectAfter{50};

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

PeerLink::PeerLink(Reactor& reactor, std::string host, uint16_t port, uint32_t attempt)
    : reactor_(reactor),
      host_(std::move(host)),
      port_(port),
      attempt_(attempt),
      queued_(reactor),
      sendOver_(reactor) {}

bool PeerLink::mayBeReplaced() const {
  return closedAt_ && std::chrono::steady_clock::now() - *closedAt_ >= kReconnectAfter;
}

Task<PeerReply> PeerLink::call(const PeerRequest& request, const std::atomic<bool>& ended) {
  if (closedAt_) co_return PeerReply{.error = EHOSTUNREACH};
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
  if (socket_) shutdown(*socket_, SHUT_RDWR);
  for (auto call = calls_.begin(); call != calls_.end();) {
    const bool unsent = call->second->state == Call::State::kQueued && error == ECONNRESET;
    call = complete(call, {.error = unsent ? EHOSTUNREACH : error});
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
  if (silentTicks_ >= kSilentTicksMax || hung)
    close(ETIMEDOUT);
  else if (blocksCancelled || idleTicks_ >= kIdleTicksMax)
    close(ECONNRESET);
}

Task<> PeerLink::run() {
  if (co_await connect()) {
    PeerReader reader(reactor_, *socket_);
    if (co_await greet(reader)) {
      spawn(send());
      co_await receive(reader);
      close(ECONNRESET);
      co_await sendOver_;
    }
    if (!reader.error().empty())
      spdlog::debug("connection to the OSS at {}:{}: {}", host_, port_, reader.error());
  }
  close(ECONNRESET);
  socket_ = Descriptor();
}

Task<bool> PeerLink::connect() {
  const auto address = knownAddress(host_, port_, attempt_);
  if (!address) co_return false;
  socket_ =
      Descriptor(socket(address->storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!socket_) co_return false;
  const int yes = 1;
  setsockopt(*socket_, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  if (::connect(*socket_, address->get(), address->bytes) != 0 && errno != EINPROGRESS)
    co_return false;
  const int events = co_await reactor_.operate(
      [&](io_uring_sqe* sqe) { io_uring_prep_poll_add(sqe, *socket_, POLLOUT); });
  co_return events > 0 && (events & (POLLERR | POLLHUP)) == 0 && !closedAt_;
}

Task<bool> PeerLink::greet(PeerReader& reader) {
  BulkHeader hello{.version = kBulkVersionShared, .op = BulkOp::kPeerHello};
  sealHead(hello, {});
  SocketWriter writer(reactor_, *socket_);
  writer.add(std::as_bytes(std::span(&hello, 1)));
  if (!co_await writer.flush()) co_return false;
  if (!co_await reader.receive(std::as_writable_bytes(std::span(&hello, 1)))) co_return false;
  heard_ = true;
  co_return checkHead(hello, {}).empty() &&
      hello.op == BulkOp::kPeerHello&& hello.status == BulkStatus::kOk;
}

Task<> PeerLink::send() {
  SocketWriter writer(reactor_, *socket_);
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
    const auto call = calls_.find(header.id);
    if (call != calls_.end() && call->second->state != Call::State::kQueued)
      complete(call, std::move(reply));
  }
}

}  // namespace trainfs::oss
