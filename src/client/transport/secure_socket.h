// The socket of one connection to an OSS. It resolves the host, connects, authenticates, and knows
// when its keys require a new socket. It can connect again after close(). One thread uses it, the
// one that runs the ring, except for send() and security().
#pragma once

#include <sys/socket.h>

#include <functional>
#include <optional>
#include <span>
#include <string>

#include "client/transport/bulk_keys.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/mutex.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/base/ring.h"

namespace trainfs::client {

// Ring operations refer to this object, so it must not be destroyed while isBusy().
class SecureSocket {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;
  enum class Failure {
    kNetwork,
    kKey,
    kOwnKey,          // the OSS has refused the client's key for several seconds
    kServerHasNoKey,  // the next connect() skips the handshake
  };
  // A listener may call any function of the socket except close().
  class Listener {
   public:
    virtual void socketReady() = 0;
    // The listener must call beginClosing().
    virtual void connectFailed(Failure failure, const std::string& reason) = 0;
    virtual void received(int result) = 0;  // bytes, or -errno
    virtual void writable() = 0;
    // An operation has ended after beginClosing(), so close() may be possible now.
    virtual void operationCancelled() = 0;

   protected:
    ~Listener() = default;
  };

  // `failFast`: the OSS has other addresses, so a dead link should be left soon.
  SecureSocket(Listener& listener, BulkKeys& keys, NameResolver& names, bool failFast)
      : listener_(listener), keys_(keys), names_(names), failFast_(failFast) {}

  bool isIdle() const { return state_ == State::kIdle; }
  bool isReady() const { return state_ == State::kReady; }
  bool isClosing() const { return state_ == State::kClosing; }
  bool isBusy() const { return inFlight_ > 0; }

  // If `host` is a name, `resolved` runs on any thread when useResolved() is due. It must keep this
  // object and `host` alive.
  void connect(Ring& ring, const std::string& host, uint16_t port, std::function<void()> resolved);
  void useResolved();
  void beginClosing();
  // Requires that the socket is not busy and that no thread is in send().
  void close();

  // ---- from socketReady() until close() ----
  SocketSecurity& security() { return *security_; }
  // Like a non-blocking sendmsg(). Any thread, one at a time.
  ssize_t send(std::span<iovec> parts);
  void awaitWritable();
  void receive(std::span<std::byte> buffer);
  // Usually completes only when all parts are full.
  void receiveAll(std::span<iovec> parts);
  // When bytes last arrived, which a pending receive does not show.
  TimePoint receivedAt(TimePoint now) const;

  // When the owner should close the socket because of its keys.
  std::optional<TimePoint> replaceAt() const { return replaceAt_; }
  void scheduleReplacement(BulkKeys::Replace urgency, TimePoint now);
  // The OSS has refused a session. Returns true if that makes a replacement due.
  bool sessionRefused(TimePoint now);
  // A mount's first key reaches the OSS a few seconds before the session has resumed with it.
  bool mayAwaitBinding(TimePoint now) const;

 private:
  enum class State { kIdle, kResolving, kConnecting, kSecuring, kReady, kClosing };
  struct Event final : Completion {
    explicit Event(SecureSocket& socket) : socket(socket) {}
    void completed(int result) override { socket.completed(*this, result); }
    SecureSocket& socket;
  };

  io_uring_sqe* arm(Event& event);
  void completed(const Event& event, int result);
  void open(const SocketAddress& address);
  void secure();
  void stepHandshake();
  void becomeReady(auth::Secured secured);

  Listener& listener_;
  BulkKeys& keys_;
  NameResolver& names_;
  const bool failFast_;

  Mutex mutex_;
  const std::string* resolving_ GUARDED_BY(mutex_) = nullptr;  // results for other names are late
  std::optional<Resolution> resolved_ GUARDED_BY(mutex_);

  State state_ = State::kIdle;
  Ring* ring_ = nullptr;
  uint16_t port_ = 0;
  uint32_t lookUps_ = 0;
  SocketAddress address_;
  Descriptor fd_;
  std::unique_ptr<auth::Handshake> handshake_;
  std::optional<SocketSecurity> security_;
  bool askedForEncryption_ = false;  // in the last handshake
  bool serverHasNoKey_ = false;
  std::optional<TimePoint> keyRefusedSince_, replaceAt_;
  uint32_t inFlight_ = 0;  // ring operations
  bool polling_ = false;
  msghdr message_{};
  Event connected_{*this}, handshakePolled_{*this}, received_{*this}, writable_{*this},
      cancelled_{*this};
};

}  // namespace trainfs::client
