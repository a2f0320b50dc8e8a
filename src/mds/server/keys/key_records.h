// The records of MDT0's store for authorities and keys. Format: docs/formats/keys.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "auth/certificates.h"
#include "auth/key_info.h"
#include "mds/state/model/keys.h"

namespace trainfs::mds {

inline constexpr std::string_view kKeyRecordsPrefix = "Cauth/key/";
std::string keyRecordKey(uint64_t id);

inline constexpr size_t kPublicKeyBytesMax = 1024;

// These keys have no record: the one that the replicas of MDT0 sign for themselves, and those that
// are signed straight from the store.
inline constexpr uint64_t kOwnKeyId = 1;
inline constexpr std::string_view kOwnKeyName = "mdt0", kRescueKeyName = "rescue";

struct StoredAuthority {
  uint64_t id = 0;
  auth::Authority authority;
};

struct Authorities {
  uint64_t own = 0;                    // the one that signs the key of MDT0's replicas
  std::vector<StoredAuthority> valid;  // oldest first; the last one signs all other keys

  const StoredAuthority* find(uint64_t id) const;
};
std::string encodeAuthorities(const Authorities& authorities);
// Empty if the bytes are malformed. Otherwise `own` is among the valid authorities.
std::optional<Authorities> decodeAuthorities(std::string_view bytes);

// All times are Unix times.
struct KeyRecord {
  auth::KeyInfo key;  // the newest generation, with its authority
  int64_t created = 0;
  int64_t lastExpiry = 0;     // of the certificates of all generations; 0: never
  int64_t previousUntil = 0;  // see auth::KeyState
  int64_t revoked = 0;        // 0: it is not
  std::string publicKey;      // identifies a repeated request

  bool isExpired(int64_t now) const { return key.expires != 0 && now >= key.expires; }
  bool isValid(int64_t now) const { return revoked == 0 && !isExpired(now); }
  friend bool operator==(const KeyRecord&, const KeyRecord&) = default;
};
std::string encodeKeyRecord(const KeyRecord& record);
std::optional<KeyRecord> decodeKeyRecord(std::string_view bytes);

// The text of a key file, with a new private key. Throws auth::Error.
std::string issueKeyFile(const auth::Authority& authority, const auth::KeyInfo& key);

}  // namespace trainfs::mds
