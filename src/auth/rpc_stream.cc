#include "auth/rpc_stream.h"

#include <fcntl.h>
#include <kj/async-unix.h>
#include <kj/debug.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <list>
#include <optional>
#include <string_view>

#include "auth/handshake.h"
#include "auth/rpc_link.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/jitter.h"
#include "trainfs/protocol/connect.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::auth {
namespace {

using Stream = kj::Own<kj::AsyncIoStream>;

constexpr kj::Duration kLinkCheckInterval = 1 * kj::SECONDS;
// Spreads the handshakes when many nodes get a new key at once.
constexpr kj::Duration kOutdatedLinkDelayMax = 2 * kj::SECONDS;

kj::Exception disconnection(const std::string& description) {
  return {kj::Exception::Type::DISCONNECTED, __FILE__, __LINE__, kj::heapString(description)};
}

class TlsStream final : public kj::AsyncIoStream {
 public:
  TlsStream(Stream socket, std::unique_ptr<TlsSession> tls)
      : socket_(kj::mv(socket)), tls_(std::move(tls)) {}

  kj::Promise<size_t> tryRead(void* buffer, size_t minBytes, size_t maxBytes) override {
    return readOn({static_cast<std::byte*>(buffer), maxBytes}, minBytes, 0);
  }

  kj::Promise<void> write(const void* buffer, size_t size) override {
    iovec piece{const_cast<void*>(buffer), size};
    return writePieces({&piece, 1}, size);
  }

  kj::Promise<void> write(kj::ArrayPtr<const kj::ArrayPtr<const kj::byte>> pieces) override {
    KJ_STACK_ARRAY(iovec, plain, pieces.size(), 16, 128);
    size_t bytes = 0;
    for (size_t i = 0; i < pieces.size(); ++i) {
      plain[i] = {const_cast<kj::byte*>(pieces[i].begin()), pieces[i].size()};
      bytes += pieces[i].size();
    }
    return writePieces({plain.begin(), plain.size()}, bytes);
  }

  kj::Promise<void> whenWriteDisconnected() override { return socket_->whenWriteDisconnected(); }
  void shutdownWrite() override { socket_->shutdownWrite(); }
  void abortRead() override { socket_->abortRead(); }
  void getsockopt(int level, int option, void* value, kj::uint* length) override {
    socket_->getsockopt(level, option, value, length);
  }
  void setsockopt(int level, int option, const void* value, kj::uint length) override {
    socket_->setsockopt(level, option, value, length);
  }
  void getsockname(sockaddr* address, kj::uint* length) override {
    socket_->getsockname(address, length);
  }
  void getpeername(sockaddr* address, kj::uint* length) override {
    socket_->getpeername(address, length);
  }
  kj::Maybe<int> getFd() const override { return socket_->getFd(); }

 private:
  static constexpr size_t kInPlaceBytesMin = 4 * kKiB, kBacklogBytes = 64 * kKiB;
  static constexpr size_t kSmallWriteBytes = 2 * kKiB, kWriteBytesMax = 256 * kKiB;
  static constexpr size_t kOverheadBytes =
      TlsSession::kRecordBytesMax - TlsSession::kRecordPlainBytes;

  // Returns the bytes of plaintext, and leaves the rest of the ciphertext in `unread_`.
  size_t decryptUnread(std::span<std::byte> plain) {
    const auto progress = tls_->decrypt(unread_, plain);
    if (progress.failed) kj::throwFatalException(disconnection(tls_->error()));
    unread_ = unread_.subspan(progress.consumed);
    if (unread_.empty()) backlog_ = nullptr;
    mayHoldInput_ = !unread_.empty() || !tls_->isDrained();
    return progress.produced;
  }

  // Usually the ciphertext goes into the caller's buffer and is decrypted in place, so that an idle
  // connection has no buffer. The end of a record that began earlier needs the backlog, because
  // its plaintext could overwrite the records after it.
  kj::Promise<size_t> readOn(std::span<std::byte> buffer, size_t minBytes, size_t filled) {
    if (mayHoldInput_) filled += decryptUnread(buffer.subspan(filled));
    if (filled >= minBytes) return filled;
    auto space = buffer.subspan(filled);
    if (mayHoldInput_ || space.size() < kInPlaceBytesMin) {
      backlog_ = kj::heapArray<std::byte>(kBacklogBytes);
      space = {backlog_.begin(), backlog_.size()};
    }
    return socket_->tryRead(space.data(), 1, space.size())
        .then([=, this](size_t bytes) -> kj::Promise<size_t> {
          if (bytes == 0 && mayHoldInput_) return disconnection("the last TLS record is truncated");
          if (bytes == 0) return filled;
          unread_ = space.first(bytes);
          const size_t total = filled + decryptUnread(buffer.subspan(filled));
          if (total >= minBytes) return total;
          return readOn(buffer, minBytes, total);
        });
  }

  // A stream has one write at a time, so `smallWrite_` is free.
  kj::Promise<void> writePieces(std::span<iovec> plain, size_t bytes) {
    if (bytes + kOverheadBytes > smallWrite_.size())
      return writeLarge({plain.begin(), plain.end()}, bytes);
    const auto progress = tls_->encrypt(plain, smallWrite_);
    if (progress.failed) return disconnection(tls_->error());
    return socket_->write(smallWrite_.data(), progress.produced);
  }

  kj::Promise<void> writeLarge(std::vector<iovec> pieces, size_t bytes) {
    const size_t part = std::min(bytes, kWriteBytesMax);
    auto buffer = kj::heapArray<std::byte>(part + (part / TlsSession::kRecordPlainBytes + 1) *
                                                      kOverheadBytes);
    for (std::span<iovec> rest(pieces); !rest.empty();) {
      auto progress = tls_->encrypt(rest, {buffer.begin(), buffer.size()});
      if (progress.failed) kj::throwFatalException(disconnection(tls_->error()));
      for (; !rest.empty() && progress.consumed >= rest.front().iov_len; rest = rest.subspan(1))
        progress.consumed -= rest.front().iov_len;
      if (!rest.empty())
        rest.front() = {static_cast<std::byte*>(rest.front().iov_base) + progress.consumed,
                        rest.front().iov_len - progress.consumed};
      co_await socket_->write(buffer.begin(), progress.produced);
    }
  }

  Stream socket_;
  std::unique_ptr<TlsSession> tls_;
  kj::Array<std::byte> backlog_;
  std::span<const std::byte> unread_;  // between reads, a part of `backlog_`
  bool mayHoldInput_ = false;          // in `unread_` or in the session
  std::array<std::byte, kSmallWriteBytes> smallWrite_;
};

// The right to run one of a thread's few concurrent handshakes. With thousands at once, the thread
// would spend all its time on attempts that a gate turns away or that time out.
class HandshakeSlot {
 public:
  HandshakeSlot() = default;
  ~HandshakeSlot() { release(); }
  KJ_DISALLOW_COPY_AND_MOVE(HandshakeSlot);

  kj::Promise<void> acquire(kj::Timer& timer) {
    auto& slots = ofThisThread();
    if (slots.used < kSlots) {
      ++slots.used;
      isHeld_ = true;
    } else {
      auto turn = kj::newPromiseAndFulfiller<void>();
      wakeUp_ = kj::mv(turn.fulfiller);
      position_ = slots.waiting.insert(slots.waiting.end(), this);
      co_await turn.promise;
    }
    // A server that is down must not delay the connections to others for long.
    expiry_ = timer.afterDelay(kHoldMax).then([this] { release(); }).eagerlyEvaluate(nullptr);
  }

 private:
  static constexpr size_t kSlots = 32;
  static constexpr kj::Duration kHoldMax = 1 * kj::SECONDS;
  struct Slots {
    size_t used = 0;
    std::list<HandshakeSlot*> waiting;
  };
  static Slots& ofThisThread() {
    thread_local Slots slots;
    return slots;
  }

  void release() {
    auto& slots = ofThisThread();
    if (const auto position = std::exchange(position_, {})) slots.waiting.erase(*position);
    if (!std::exchange(isHeld_, false)) return;
    if (slots.waiting.empty()) {
      --slots.used;
      return;
    }
    // The newest waiter has the most time left before its caller's timeout.
    HandshakeSlot& next = *slots.waiting.back();
    slots.waiting.pop_back();
    next.position_.reset();
    next.isHeld_ = true;
    next.wakeUp_->fulfill();
  }

  bool isHeld_ = false;
  std::optional<std::list<HandshakeSlot*>::iterator> position_;
  kj::Own<kj::PromiseFulfiller<void>> wakeUp_;
  kj::Promise<void> expiry_ = nullptr;
};

kj::Promise<Handshake::Step> completeHandshake(kj::AsyncIoContext& io, Handshake& handshake,
                                               int socket) {
  using Observer = kj::UnixEventPort::FdObserver;
  // The stream observes `socket` already, and epoll takes each descriptor only once.
  const Descriptor copy(fcntl(socket, F_DUPFD_CLOEXEC, 0));
  if (!copy) KJ_FAIL_SYSCALL("fcntl(F_DUPFD_CLOEXEC)", errno);
  Observer observer(io.unixEventPort, *copy, Observer::OBSERVE_READ_WRITE);
  for (;;) {
    const auto step = handshake.step();
    if (step >= Handshake::Step::kDone) co_return step;
    if (step == Handshake::Step::kWantRead)
      co_await observer.whenBecomesReadable();
    else
      co_await observer.whenBecomesWritable();
  }
}

kj::Promise<void> endLinkWhenInvalid(kj::Timer& timer, std::shared_ptr<Keyring> keyring, Link link,
                                     int socket, OutdatedLink outdated) {
  for (;;) {
    co_await timer.afterDelay(kLinkCheckInterval);
    if (const auto reason = keyring->refusal(link); !reason.empty()) {
      spdlog::info("closing a connection to an MDS: {}", reason);
      break;
    }
    if (outdated == OutdatedLink::kEnds && keyring->isOutdated(link)) {
      co_await timer.afterDelay(randomDelay(0 * kj::SECONDS, kOutdatedLinkDelayMax));
      break;
    }
  }
  shutdown(socket, SHUT_RDWR);
}

Stream watchLink(kj::AsyncIoContext& io, std::shared_ptr<Keyring> keyring, Link link, Stream stream,
                 OutdatedLink outdated) {
  const int socket = stream->getFd().orDefault(-1);
  if (socket < 0) return stream;
  auto watcher = endLinkWhenInvalid(io.provider->getTimer(), std::move(keyring), std::move(link),
                                    socket, outdated);
  return stream.attach(watcher.eagerlyEvaluate(nullptr));
}

kj::Exception handshakeFailure(Handshake::Step step, const std::string& error) {
  if (step == Handshake::Step::kFailed) return disconnection(error);
  // A server that stops during the handshake looks like one without a key.
  if (step == Handshake::Step::kNoTls) return disconnection(kAccessDenied + error);
  return {kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::str(kAccessDenied, error)};
}

}  // namespace

Stream wrapTls(Stream socket, std::unique_ptr<TlsSession> tls) {
  return kj::heap<TlsStream>(kj::mv(socket), std::move(tls));
}

kj::Promise<Stream> connectRpc(kj::AsyncIoContext& io, std::shared_ptr<Keyring> keyring, Dial dial,
                               OutdatedLink outdated) {
  if (!keyring) co_return co_await dial(false);
  Link plain{.own = keyring->credential()};
  if (plain.own) {
    HandshakeSlot slot;
    co_await slot.acquire(io.provider->getTimer());
    auto stream = co_await dial(true);
    const int socket = stream->getFd().orDefault(-1);
    KJ_REQUIRE(socket >= 0, "TLS needs a socket");
    Handshake handshake(socket, keyring, {});
    const auto step = co_await completeHandshake(io, handshake, socket);
    if (step == Handshake::Step::kDone) {
      auto secured = handshake.take();
      co_return watchLink(io, keyring, std::move(secured.link),
                          wrapTls(kj::mv(stream), std::move(secured.tls)), outdated);
    }
    if (step != Handshake::Step::kNoTls || !keyring->allowsPlain())
      kj::throwFatalException(handshakeFailure(step, handshake.error()));
  }
  // A program without a key tries even if keys were required: the server knows whether they are.
  auto stream = co_await dial(false);
  co_return watchLink(io, std::move(keyring), std::move(plain), kj::mv(stream), outdated);
}

kj::Promise<Stream> connectRpc(kj::AsyncIoContext& io, std::shared_ptr<Keyring> keyring,
                               std::vector<SocketAddress> to, PlainPort port,
                               OutdatedLink outdated) {
  auto dial = [&io, to = std::move(to), port](bool withKey) {
    if (!withKey && (port == PlainPort::kReserved ||
                     (port == PlainPort::kReservedIfPermitted && mayBindReservedPort())))
      return connectFromReservedPort(io, to);
    return connectToAny(to, [&io](const SocketAddress& address) {
      auto target = io.provider->getNetwork().getSockaddr(address.get(), address.bytes);
      auto stream = target->connect();
      return stream.attach(kj::mv(target));
    });
  };
  return connectRpc(io, std::move(keyring), std::move(dial), outdated);
}

bool isAuthenticated(kj::AsyncIoStream& stream) {
  return dynamic_cast<TlsStream*>(&stream) != nullptr;
}

std::string accessDenial(const kj::Exception& exception) {
  const std::string_view description = exception.getDescription().cStr();
  const size_t start = description.find(kAccessDenied);
  return start == std::string_view::npos ? std::string() : std::string(description.substr(start));
}

}  // namespace trainfs::auth
