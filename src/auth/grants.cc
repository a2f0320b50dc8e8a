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
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  size_t length = 0;
  EVP_MAC_CTX* hmac = hmac_.get();
  if (EVP_MAC_init(hmac, nullptr, 0, nullptr) != 1 ||
      EVP_MAC_update(hmac, message.data(), message.size()) != 1 ||
      EVP_MAC_final(hmac, digest.data(), &length, digest.size()) != 1)
    throw Error("HMAC-SHA256 failed");
  Grant grant = 0;
  std::memcpy(&grant, digest.data(), sizeof grant);
  return (grant & ~Grant{kGrantRead | kGrantWrite}) | access;
}

// One comparison of two words takes constant time.
uint8_t GrantSigner::verify(InodeId file, Grant grant) {
  return sign(file, accessOf(grant)) == grant ? accessOf(grant) : 0;
}

}  // namespace trainfs::auth
