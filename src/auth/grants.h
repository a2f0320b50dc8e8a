// A grant is the MDS's proof to an OSS that a session may read or write the objects of one file.
// Like an open file descriptor, it stays valid until the session ends. It is an HMAC under a secret
// of the session that only the servers know. Format: docs/formats/keys.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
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

 private:
  std::unique_ptr<evp_mac_ctx_st, void (*)(evp_mac_ctx_st*)> hmac_;
};

}  // namespace trainfs::auth
