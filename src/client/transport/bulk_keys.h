// Decides how a client's connections to OSSs use its key: whether a new one needs a handshake, and
// when an open one must be replaced. Any thread. Design: docs/design/data-path.md, "Keys".
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>

#include "auth/handshake.h"
#include "auth/keyring.h"
#include "client/base/grant_table.h"
#include "client/transport/encrypted_stream.h"

namespace trainfs::client {

// How one socket is protected. Only the counters change while it is open.
struct SocketSecurity {
  auth::Link link;
  bool askedForEncryption = false;
  bool encrypted = false;
  bool needsGrants = false;
  bool hasKernelTls = false;
  std::unique_ptr<EncryptedStream> stream;  // null: frames go to the socket as they are
  std::atomic<uint64_t> kernelTlsBytes{0}, kernelTlsMessages{0};  // of both directions

  void countMessage(uint64_t bytes) {
    if (!hasKernelTls) return;
    kernelTlsBytes.fetch_add(bytes, std::memory_order_relaxed);
    kernelTlsMessages.fetch_add(1, std::memory_order_relaxed);
  }
};

class BulkKeys {
 public:
  // Both pointers may be null.
  BulkKeys(std::shared_ptr<auth::Keyring> keyring, std::shared_ptr<GrantTable> grants,
           bool encrypt);

  const std::shared_ptr<auth::Keyring>& keyring() const { return keyring_; }
  GrantTable* grants() const { return grants_.get(); }
  auth::Grant readGrantOf(const ObjectId& object) const {
    return grants_ ? grants_->find(object, auth::kGrantRead) : 0;
  }
  // Null: the client has no key.
  std::shared_ptr<const auth::Credential> credential() const;
  // False: neither the client nor its file system has keys, so no connection needs a check.
  bool isInUse() const;
  // Whether a connection over the network may do without a key.
  bool allowsPlain() const;
  bool wantsEncryption() const;

  enum class Replace : uint8_t { kNo, kSoon, kNow };
  Replace mustReplace(const SocketSecurity& security) const;
  // After kRefused: the client's key is at fault, not the server's.
  bool isOwnKeyRefused(const auth::Handshake& handshake) const;

  // Where to install a key, for messages.
  std::string advice() const;
  // Logs why a connection cannot be made. All connections together log one line in 10 s. Returns
  // false if this one was left out.
  bool report(const std::string& connection, const std::string& problem);

 private:
  const std::shared_ptr<auth::Keyring> keyring_;
  const std::shared_ptr<GrantTable> grants_;
  const bool encrypt_;
  std::mutex mutex_;
  std::chrono::steady_clock::time_point nextReport_;
};

}  // namespace trainfs::client
