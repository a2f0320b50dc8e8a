#include "client/transport/secure_socket.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

namespace trainfs::client {

namespace {

// A server's machine that is gone is noticed by these: without requests outstanding, and with.
constexpr int kKeepIdleSeconds = 5, kKeepIntervalSeconds = 2, kKeepProbes = 3;
constexpr int kUserTimeoutMs = 30'000;
// The same for an OSS with several addresses.
constexpr int kLinkKeepIdleSeconds = 2, kLinkKeepIntervalSeconds = 1, kLinkTimeoutMs = 4'000;
// Requests wait this long for a new key after the OSS has refused the present one.
constexpr std::chrono::seconds kKeyRefusalGrace{5};
// The MDS binds a session to its first key within this time.
constexpr std::chrono::seconds kBindingDelayMax{10};
// A connection with an outdated key waits for an idle moment for at least this long. The steps
// spread the handshakes of a client with many connections.
constexpr std::chrono::milliseconds kReplaceDelayLeast{1000}, kReplaceDelayStep{64};
constexpr int kReplaceDelaySteps = 32;

}  // namespace

io_uring_sqe* SecureSocket::arm(Event& event) {
  io_uring_sqe* sqe = ring_->take();
  Ring::attach(sqe, &event);  // before the prep: liburing's preps leave user_data alone
  ++inFlight_;
  return sqe;
}

// After a poll, an error of the socket shows in the next step of the handshake or the next send.
void SecureSocket::completed(const Event& event, int result) {
  --inFlight_;
  if (isClosing()) return listener_.operationCancelled();
  if (&event == &received_) return listener_.received(result);
  if (&event == &handshakePolled_) return stepHandshake();
  if (&event == &writable_) {
    polling_ = false;
    return listener_.writable();
  }
  if (result < 0) return listener_.connectFailed(Failure::kNetwork, std::strerror(-result));
  secure();
}

void SecureSocket::connect(Ring& ring, const std::string& host, uint16_t port,
                           std::function<void()> resolved) {
  ring_ = &ring;
  port_ = port;
  if (auto address = numericAddress(host, port)) return open(*address);
  state_ = State::kResolving;
  {
    const MutexLock lock(mutex_);
    resolved_.reset();
    resolving_ = &host;
  }
  names_.resolve(host, [this, name = &host, done = std::move(resolved)](const Resolution& result) {
    {
      const MutexLock lock(mutex_);
      if (name != resolving_) return;
      resolved_ = result;
    }
    done();
  });
}

void SecureSocket::useResolved() {
  if (state_ != State::kResolving) return;
  std::optional<Resolution> result;
  {
    const MutexLock lock(mutex_);
    result.swap(resolved_);
  }
  if (!result) return;
  if (result->addresses.empty())
    return listener_.connectFailed(Failure::kNetwork,
                                   "cannot resolve the host name: " + result->error);
  // The addresses of a name take turns, because the server may not listen on all of them.
  SocketAddress address = result->addresses[lookUps_++ % result->addresses.size()];
  address.setPort(port_);
  open(address);
}

void SecureSocket::open(const SocketAddress& address) {
  address_ = address;
  state_ = State::kConnecting;
  fd_ = Descriptor(socket(address_.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd_) {
    const char* error = std::strerror(errno);
    return listener_.connectFailed(Failure::kNetwork, std::string("socket: ") + error);
  }
  // Correctness depends on none of these options, so a kernel without one is no reason to fail.
  const auto set = [this](int level, int option, int value) {
    setsockopt(*fd_, level, option, &value, sizeof value);
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, failFast_ ? kLinkKeepIdleSeconds : kKeepIdleSeconds);
  set(IPPROTO_TCP, TCP_KEEPINTVL, failFast_ ? kLinkKeepIntervalSeconds : kKeepIntervalSeconds);
  set(IPPROTO_TCP, TCP_KEEPCNT, kKeepProbes);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, failFast_ ? kLinkTimeoutMs : kUserTimeoutMs);
  io_uring_prep_connect(arm(connected_), *fd_, reinterpret_cast<sockaddr*>(&address_.storage),
                        address_.bytes);
}

void SecureSocket::secure() {
  auto credential = keys_.credential();
  const bool serverHasNoKey = std::exchange(serverHasNoKey_, false);
  if (keys_.allowsPlain() && (!credential || serverHasNoKey)) {
    auth::Secured plain;
    plain.link.own = std::move(credential);
    return becomeReady(std::move(plain));
  }
  if (!credential)
    return listener_.connectFailed(Failure::kKey, "this mount needs a key; " + keys_.advice());
  state_ = State::kSecuring;
  askedForEncryption_ = keys_.wantsEncryption();
  handshake_ = std::make_unique<auth::Handshake>(
      *fd_, keys_.keyring(),
      auth::Handshake::Options{.service = auth::Service::kBulk,
                               .wantsEncryption = askedForEncryption_});
  stepHandshake();
}

void SecureSocket::stepHandshake() {
  using Step = auth::Handshake::Step;
  switch (handshake_->step()) {
    case Step::kWantRead:
      return io_uring_prep_poll_add(arm(handshakePolled_), *fd_, POLLIN);
    case Step::kWantWrite:
      return io_uring_prep_poll_add(arm(handshakePolled_), *fd_, POLLOUT);
    case Step::kDone: {
      auth::Secured secured = std::exchange(handshake_, nullptr)->take();
      if (!askedForEncryption_ || secured.encrypted) return becomeReady(std::move(secured));
      return listener_.connectFailed(Failure::kKey,
                                     "the OSS did not agree to encrypt the connection");
    }
    case Step::kNoTls:
      if (!keys_.allowsPlain())
        return listener_.connectFailed(
            Failure::kKey, "the OSS did not answer with TLS; check that it has a server key");
      serverHasNoKey_ = true;
      return listener_.connectFailed(Failure::kServerHasNoKey,
                                     "the OSS has no key; connecting without one");
    case Step::kRefused: {
      const TimePoint now = std::chrono::steady_clock::now();
      const bool own = keys_.isOwnKeyRefused(*handshake_);
      if (own && !keyRefusedSince_) keyRefusedSince_ = now;
      const bool lasting = own && now - *keyRefusedSince_ >= kKeyRefusalGrace;
      return listener_.connectFailed(lasting ? Failure::kOwnKey : Failure::kKey,
                                     handshake_->error());
    }
    case Step::kFailed:
      return listener_.connectFailed(Failure::kNetwork, "TLS handshake: " + handshake_->error());
  }
}

void SecureSocket::becomeReady(auth::Secured secured) {
  state_ = State::kReady;
  keyRefusedSince_.reset();
  SocketSecurity& security = security_.emplace();
  security.encrypted = secured.encrypted;
  security.askedForEncryption = secured.encrypted && askedForEncryption_;
  security.needsGrants = secured.link.peer && secured.link.own->key.needsGrants();
  security.hasKernelTls = secured.hasKernelTls();
  security.link = std::move(secured.link);
  if (secured.tls)
    security.stream = std::make_unique<EncryptedStream>(*fd_, std::move(secured.tls));
  listener_.socketReady();
}

void SecureSocket::beginClosing() {
  const bool wasConnecting = std::exchange(state_, State::kClosing) == State::kConnecting;
  if (isBusy() && wasConnecting) {
    io_uring_prep_cancel(arm(cancelled_), &connected_, 0);
  } else if (fd_) {
    shutdown(*fd_, SHUT_RDWR);  // ends the operations in flight
  }
}

void SecureSocket::close() {
  handshake_.reset();
  replaceAt_.reset();
  fd_ = Descriptor();
  security_.reset();
  polling_ = false;
  state_ = State::kIdle;
}

// Kernel TLS refuses all flags but these two and MSG_MORE.
ssize_t SecureSocket::send(std::span<iovec> parts) {
  if (security_->stream) return security_->stream->send(parts);
  const msghdr message{.msg_iov = parts.data(), .msg_iovlen = parts.size()};
  const ssize_t sent = sendmsg(*fd_, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent > 0) security_->countMessage(sent);
  return sent;
}

void SecureSocket::awaitWritable() {
  if (!std::exchange(polling_, true)) io_uring_prep_poll_add(arm(writable_), *fd_, POLLOUT);
}

void SecureSocket::receive(std::span<std::byte> buffer) {
  io_uring_prep_recv(arm(received_), *fd_, buffer.data(), buffer.size(), 0);
}

void SecureSocket::receiveAll(std::span<iovec> parts) {
  message_ = {.msg_iov = parts.data(), .msg_iovlen = parts.size()};
  io_uring_prep_recvmsg(arm(received_), *fd_, &message_, MSG_WAITALL);
}

SecureSocket::TimePoint SecureSocket::receivedAt(TimePoint now) const {
  tcp_info info{};
  socklen_t bytes = sizeof info;
  if (!isReady() || getsockopt(*fd_, IPPROTO_TCP, TCP_INFO, &info, &bytes) != 0) return {};
  return now - std::chrono::milliseconds(info.tcpi_last_data_recv);
}

void SecureSocket::scheduleReplacement(BulkKeys::Replace urgency, TimePoint now) {
  const auto delay = kReplaceDelayLeast + *fd_ % kReplaceDelaySteps * kReplaceDelayStep;
  const TimePoint due = urgency == BulkKeys::Replace::kNow ? now : now + delay;
  replaceAt_ = std::min(replaceAt_.value_or(due), due);
}

// An OSS that closed a connection during the handshake may have a key after all. If it refuses
// the session on a socket without the client's key, the next socket tries the handshake again.
bool SecureSocket::sessionRefused(TimePoint now) {
  if (!security_->link.own || security_->link.peer || replaceAt_) return false;
  replaceAt_ = now;
  return true;
}

bool SecureSocket::mayAwaitBinding(TimePoint now) const {
  return security_->link.peer && now - security_->link.since < kBindingDelayMax;
}

}  // namespace trainfs::client
