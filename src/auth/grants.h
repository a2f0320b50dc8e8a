// A grant is the MDS's proof to an OSS that a session may use some objects. It is an HMAC under a
// secret of the session that only the servers know. A file grant covers all objects with one inode
// in their IDs until the session ends. An object grant covers one generation of them, and for
// writing only until the MDT's grant era rises. Format: docs/formats/keys.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "trainfs/types.h"

struct evp_mac_ctx_st;

namespace trainfs::auth {

// The lowest two bits are the access that it allows. 0: no grant.
using Grant = uint64_t;
inline constexpr uint8_t kGrantRead = 1, kGrantWrite = 2;
constexpr uint8_t accessOf(Grant grant) {
  return static_cast<uint8_t>(grant & (kGrantRead | kGrantWrite));
}

// The objects of one layout generation, and one kind of access to them.
struct ObjectAccess {
  InodeId inode;  // in the objects' IDs
  uint32_t generation = 0;
  uint8_t access = 0;  // kGrantRead or kGrantWrite
  friend auto operator<=>(const ObjectAccess&, const ObjectAccess&) = default;
};

// 0 below kLevelOwnedSnapshots. From 1 on, only an object grant allows writing.
using GrantEra = uint64_t;
// The era in which an object grant for writing was signed, as an OST that knows the era `known`
// reads it from the grant. The MDS can be a few eras ahead of the OST.
GrantEra eraOf(Grant grant, GrantEra known);

inline constexpr size_t kSessionSecretBytes = 32;
// From OpenSSL's generator. Throws Error.
std::string randomBytes(size_t count);

// For one session. Used by one thread at a time.
class GrantSigner {
 public:
  explicit GrantSigner(std::string_view sessionSecret);

  // 0 if `access` is 0.
  Grant sign(InodeId file, uint8_t access);
  // The access that the grant gives to that file; 0 if it is not a grant for it.
  uint8_t verify(InodeId file, Grant grant);
  // An object grant. The era counts only for writing.
  Grant signObjects(const ObjectAccess& objects, GrantEra era);

 private:
  uint64_t digestOf(std::span<const unsigned char> message);

  std::unique_ptr<evp_mac_ctx_st, void (*)(evp_mac_ctx_st*)> hmac_;
};

}  // namespace trainfs::auth
