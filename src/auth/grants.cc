#include "auth/grants.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/params.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <array>
#include <cstring>

#include "auth/key_info.h"

namespace trainfs::auth {
namespace {

// An object grant has the lowest byte of its era above the two bits of the access.
constexpr unsigned kGrantEraShift = 2;
constexpr GrantEra kGrantEraCycle = 256, kGrantErasAheadMax = 15;
constexpr Grant kGrantPlainBits = (kGrantEraCycle << kGrantEraShift) - 1;

}  // namespace

GrantEra eraOf(Grant grant, GrantEra known) {
  const GrantEra ahead = ((grant >> kGrantEraShift) - known) % kGrantEraCycle;
  const GrantEra behind = kGrantEraCycle - ahead;
  return ahead <= kGrantErasAheadMax || behind > known ? known + ahead : known - behind;
}

std::string randomBytes(size_t count) {
  std::string bytes(count, '\0');
  if (RAND_priv_bytes(reinterpret_cast<unsigned char*>(bytes.data()), static_cast<int>(count)) != 1)
    throw Error("OpenSSL's random number generator failed");
  return bytes;
}

GrantSigner::GrantSigner(std::string_view sessionSecret) : hmac_(nullptr, EVP_MAC_CTX_free) {
  const std::unique_ptr<EVP_MAC, decltype(&EVP_MAC_free)> algorithm(
      EVP_MAC_fetch(nullptr, OSSL_MAC_NAME_HMAC, nullptr), EVP_MAC_free);
  if (algorithm) hmac_.reset(EVP_MAC_CTX_new(algorithm.get()));
  std::string digest = OSSL_DIGEST_NAME_SHA2_256;
  const std::array parameters = {
      OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest.data(), 0),
      OSSL_PARAM_construct_end()};
  if (!hmac_ || sessionSecret.size() != kSessionSecretBytes ||
      EVP_MAC_init(hmac_.get(), reinterpret_cast<const unsigned char*>(sessionSecret.data()),
                   sessionSecret.size(), parameters.data()) != 1)
    throw Error("cannot set up HMAC-SHA256 for the grants of a session");
}

Grant GrantSigner::sign(InodeId file, uint8_t access) {
  access = accessOf(access);
  if (access == 0) return 0;
  std::array<unsigned char, sizeof file.value + 1> message{};
  std::memcpy(message.data(), &file.value, sizeof file.value);
  message.back() = access;
  return (digestOf(message) & ~Grant{kGrantRead | kGrantWrite}) | access;
}

// The message is longer than that of a file grant, so neither can pass for the other.
Grant GrantSigner::signObjects(const ObjectAccess& objects, GrantEra era) {
  if (objects.access != kGrantRead && objects.access != kGrantWrite) return 0;
  if (objects.access == kGrantRead) era = 0;
  std::array<unsigned char, 21> message{};
  std::memcpy(message.data(), &objects.inode.value, 8);
  std::memcpy(&message[8], &objects.generation, 4);
  std::memcpy(&message[12], &era, 8);
  message.back() = objects.access;
  return (digestOf(message) & ~kGrantPlainBits) | (era % kGrantEraCycle) << kGrantEraShift |
         objects.access;
}

uint64_t GrantSigner::digestOf(std::span<const unsigned char> message) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  size_t length = 0;
  EVP_MAC_CTX* hmac = hmac_.get();
  if (EVP_MAC_init(hmac, nullptr, 0, nullptr) != 1 ||
      EVP_MAC_update(hmac, message.data(), message.size()) != 1 ||
      EVP_MAC_final(hmac, digest.data(), &length, digest.size()) != 1)
    throw Error("HMAC-SHA256 failed");
  uint64_t first = 0;
  std::memcpy(&first, digest.data(), sizeof first);
  return first;
}

// One comparison of two words takes constant time.
uint8_t GrantSigner::verify(InodeId file, Grant grant) {
  return sign(file, accessOf(grant)) == grant ? accessOf(grant) : 0;
}

}  // namespace trainfs::auth
