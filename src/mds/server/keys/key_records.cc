#include "mds/server/keys/key_records.h"

#include <algorithm>
#include <cinttypes>
#include <cstdio>

#include "auth/key_file.h"
#include "auth/policy.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kAuthoritiesVersion = 1, kKeyRecordVersion = 1;

}  // namespace

std::string keyRecordKey(uint64_t id) {
  char digits[17];
  std::snprintf(digits, sizeof digits, "%016" PRIx64, id);
  return std::string(kKeyRecordsPrefix) + digits;
}

const StoredAuthority* Authorities::find(uint64_t id) const {
  const auto found = std::ranges::find(valid, id, &StoredAuthority::id);
  return found != valid.end() ? &*found : nullptr;
}

std::string encodeAuthorities(const Authorities& authorities) {
  Writer writer;
  writer.put(kAuthoritiesVersion).put(authorities.own);
  writer.put(static_cast<uint8_t>(authorities.valid.size()));
  for (const auto& [id, authority] : authorities.valid) {
    writer.put(id).putString(authority.privateKey).putString(authority.certificate);
    writer.putString(authority.predecessor).putString(authority.crossCertificate);
  }
  return writer.take();
}

std::optional<Authorities> decodeAuthorities(std::string_view bytes) {
  Reader reader(bytes);
  if (reader.get<uint8_t>() != kAuthoritiesVersion) return std::nullopt;
  Authorities authorities{.own = reader.get<uint64_t>()};
  const auto count = reader.get<uint8_t>();
  if (count > auth::kAuthoritiesMax) return std::nullopt;
  for (uint8_t i = 0; i < count; ++i) {
    auto& [id, authority] = authorities.valid.emplace_back();
    id = reader.get<uint64_t>();
    for (std::string* text : {&authority.privateKey, &authority.certificate, &authority.predecessor,
                              &authority.crossCertificate})
      *text = reader.getString(auth::kKeyFileBytesMax);
  }
  if (!reader.finished() || authorities.find(authorities.own) == nullptr) return std::nullopt;
  return authorities;
}

std::string encodeKeyRecord(const KeyRecord& record) {
  Writer writer;
  writer.put(kKeyRecordVersion).putString(auth::encodeKeyInfo(record.key));
  writer.put(record.key.authority).put(record.created).put(record.lastExpiry);
  writer.put(record.previousUntil).put(record.revoked).putString(record.publicKey);
  return writer.take();
}

std::optional<KeyRecord> decodeKeyRecord(std::string_view bytes) {
  Reader reader(bytes);
  if (reader.get<uint8_t>() != kKeyRecordVersion) return std::nullopt;
  auto key = auth::decodeKeyInfo(reader.getString(auth::kKeyFileBytesMax));
  if (!key) return std::nullopt;
  KeyRecord record{.key = std::move(*key)};
  record.key.authority = reader.get<uint64_t>();
  for (int64_t* time :
       {&record.created, &record.lastExpiry, &record.previousUntil, &record.revoked})
    *time = reader.get<int64_t>();
  record.publicKey = reader.getString(kPublicKeyBytesMax);
  if (!reader.finished()) return std::nullopt;
  return record;
}

std::string issueKeyFile(const auth::Authority& authority, const auth::KeyInfo& key) {
  const auto privateKey = auth::generatePrivateKey();
  return auth::composeKeyFile(
      privateKey, auth::issueCertificate(authority, key, auth::publicKeyOf(privateKey)));
}

}  // namespace trainfs::mds
