// What the key of a connection allows: which sessions it may use, and which objects it may read and
// change. docs/design/security.md. No I/O. The free functions return the reason for a denial, or
// an empty string.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "auth/grants.h"
#include "auth/key_info.h"
#include "oss/data/session_table.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

// The name of an operation for the logs.
const char* operationName(BulkOp op);

// For a connection's key, which is null if it has none.
std::string denyAsPeer(const auth::PeerKey& key);
std::string denyAsClient(const auth::PeerKey& key);

// The reason for kDenied from SessionAccess::bind().
std::string otherKeysSession(SessionId session);

// What SessionAccess decides about a request.
struct AccessDecision {
  static constexpr auth::GrantEra kAnyEra = UINT64_MAX;

  std::string denial;  // empty: it is allowed
  // Its grant was valid in an earlier era. Honest clients send such requests.
  bool isOutdated = false;
  auth::GrantEra lastEra = kAnyEra;  // in which it is allowed

  bool isAllowed() const { return denial.empty(); }
};

// The access of one key through one session.
class SessionAccess {
 public:
  // Without a key, everything is allowed.
  SessionAccess(auth::PeerKey key, SessionId session) : key_(std::move(key)), session_(session) {}

  const auth::PeerKey& key() const { return key_; }

  // Takes what the MDS says about the session's key. kDenied: the session belongs to another key.
  // kRetry: it has no key yet, and must get this one first.
  BulkStatus bind(const SessionKey& owner, bool keysAreOptional);
  // It was accepted although it has no key, which holds only while keys are optional.
  bool isProvisional() const { return provisional_; }

  // After bind() has returned kOk. `era` is that of the session's MDT.
  AccessDecision decide(BulkOp op, std::span<const BulkExtent> extents, auth::GrantEra era) {
    return key_ ? decideForKey(op, extents, era) : AccessDecision{};
  }

 private:
  struct Verified {
    InodeId file;
    uint32_t generation = 0;
    auth::Grant grant = 0;
    // Only for an object grant for writing is this the era in which it was signed.
    auth::GrantEra era = 0;
  };

  AccessDecision decideForKey(BulkOp op, std::span<const BulkExtent> extents, auth::GrantEra era);
  // Null if the MDS has not signed that grant for the object. Valid until the next call.
  const Verified* verify(const ObjectId& object, auth::Grant grant, auth::GrantEra known);

  auth::PeerKey key_;
  SessionId session_;
  bool provisional_ = false;
  std::unique_ptr<auth::GrantSigner> signer_;  // if the key needs grants
  std::array<Verified, 8> verified_{};         // saves the HMAC for the files that are in use
  uint8_t nextVerified_ = 0;
};

}  // namespace trainfs::oss
