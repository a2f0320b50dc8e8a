// The mutual TLS 1.3 handshake on a connected socket, for either end. It ends with the server's
// verdict, so that a refused client learns the reason. It never blocks, whatever the socket's flags
// are, and reads no byte beyond its own. Format: docs/formats/keys.md. One thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "auth/keyring.h"
#include "auth/tls_session.h"

namespace trainfs::auth {

inline constexpr size_t kHandshakeBytesMax = 32 * kKiB;  // from the peer
// The kernel cannot update a traffic key, so the caller replaces a connection with kernel TLS
// before it has carried this much, or this many messages, in one direction.
inline constexpr uint64_t kKernelTlsBytesMax = 128 * kGiB, kKernelTlsMessagesMax = 1U << 23;

enum class Service : uint8_t {
  kRpc,   // always encrypted, in user space
  kBulk,  // encrypted if the client or the policy asks for it, by the kernel if it can
  kLoan,  // on a Unix socket, never encrypted
};

// The result of a handshake.
struct Secured {
  Link link;
  bool encrypted = false;
  // Null: the caller uses the socket as it is, which is unencrypted or has kernel TLS.
  std::unique_ptr<TlsSession> tls;
  bool hasKernelTls() const { return encrypted && tls == nullptr; }
};

class Handshake {
 public:
  enum class Side : uint8_t { kClient, kServer };
  struct Options {
    Side side = Side::kClient;
    Service service = Service::kRpc;
    bool wantsEncryption = false;  // a client of kBulk
  };
  // The keyring must have a credential. A client accepts only a valid server key; a server accepts
  // a valid key of any role. The socket stays the caller's.
  Handshake(int socket, std::shared_ptr<Keyring> keyring, Options options);
  ~Handshake();

  // The caller sets the timeout. From kDone on, the step is final.
  enum class Step : uint8_t {
    kWantRead,
    kWantWrite,
    kDone,
    kNoTls,    // client: the server has no key. If allowsPlain(), connect again without one
    kRefused,  // one end does not accept the other's key; a retry fails until a key changes
    kFailed,   // the connection broke, the peer is busy, or it sent garbage
  };
  Step step();
  // After a failure: what is wrong and what to do.
  const std::string& error() const;
  // After kFailed: the peer has declined because of other handshakes.
  bool isPeerBusy() const;
  // After kRefused: the peer's key, if its certificate was genuine.
  PeerKey peer() const;
  Secured take();  // after kDone

 private:
  struct State;
  std::unique_ptr<State> state_;
};

// Waits with poll(2). A timeout is kFailed.
Handshake::Step completeBlocking(Handshake& handshake, int socket,
                                 std::chrono::milliseconds timeout);

}  // namespace trainfs::auth
