// The tag by which clients notice that an OST or a chain may have lost data.
#pragma once

#include <openssl/sha.h>

#include <array>
#include <cstdint>
#include <cstring>

namespace trainfs::mds {

// A one-way hash, because the members of a chain use its verifier as a secret.
inline uint64_t dataTagOf(uint64_t verifier) {
  if (verifier == 0) return 0;
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  if (!SHA256(reinterpret_cast<const unsigned char*>(&verifier), sizeof verifier, digest.data()))
    return 0;
  uint64_t tag = 0;
  std::memcpy(&tag, digest.data(), sizeof tag);
  return tag;
}

}  // namespace trainfs::mds
