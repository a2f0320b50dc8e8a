// RPC connections with a key, on a kj event loop.
#pragma once

#include <kj/async-io.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "auth/keyring.h"
#include "auth/tls_session.h"
#include "trainfs/base/socket_address.h"

namespace trainfs::auth {

// Encrypts what passes through `socket`. Forwards getFd(), getpeername() and the socket options.
kj::Own<kj::AsyncIoStream> wrapTls(kj::Own<kj::AsyncIoStream> socket,
                                   std::unique_ptr<TlsSession> tls);

// Makes a TCP connection. One that will carry a key needs no reserved port.
using Dial = std::function<kj::Promise<kj::Own<kj::AsyncIoStream>>(bool withKey)>;

// What becomes of a connection when the program gets another key. The former one stays valid for a
// time, so a command need not fail in the middle of a request.
enum class OutdatedLink : uint8_t { kEnds, kStays };

// Connects to an MDS, with the keyring's key if it has one. A null keyring has none. If the server
// has no key and the keyring allows it, connects again without. The caller sets the timeout.
//
// The stream ends as if the peer had closed it, within a second when the keyring refuses the link,
// and within a few seconds when the link is outdated. The caller then connects again as usual.
kj::Promise<kj::Own<kj::AsyncIoStream>> connectRpc(kj::AsyncIoContext& io,
                                                   std::shared_ptr<Keyring> keyring, Dial dial,
                                                   OutdatedLink outdated = OutdatedLink::kEnds);

// The source port of a connection without a key.
enum class PlainPort : uint8_t { kAny, kReserved, kReservedIfPermitted };
kj::Promise<kj::Own<kj::AsyncIoStream>> connectRpc(kj::AsyncIoContext& io,
                                                   std::shared_ptr<Keyring> keyring,
                                                   std::vector<SocketAddress> to, PlainPort port,
                                                   OutdatedLink outdated = OutdatedLink::kEnds);

// Every refusal of a key, or of its absence, has a description that contains this text: from
// connectRpc(), from the first call on a connection without a key, and from a forbidden method.
inline constexpr const char* kAccessDenied = "access denied: ";
// The description from that text on. Empty for any other exception.
std::string accessDenial(const kj::Exception& exception);

}  // namespace trainfs::auth
