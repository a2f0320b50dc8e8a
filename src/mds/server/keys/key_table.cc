#include "mds/server/keys/key_table.h"

#include <kj/debug.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

template <typename Value>
Value requireKeyData(std::optional<Value> decoded) {
  // NOLINTNEXTLINE(bugprone-suspicious-semicolon): it is in the macro
  KJ_REQUIRE(decoded.has_value(), "a record of the keys is corrupt");
  return std::move(*decoded);
}

bool hasBeenExpiredFor(const KeyRecord& record, int64_t seconds, int64_t now) {
  return record.lastExpiry != 0 && record.lastExpiry <= now - seconds;
}

Refusal keysNotEnabled() {
  return {EINVAL, "the file system has no keys; run 'tfs auth enable' first"};
}

Refusal noSuchKey() {
  return {ENOENT, "there is no such key; 'tfs key list' shows the keys"};
}

Refusal keyNameTaken(const std::string& name) {
  return {EEXIST, "a valid key named '" + name +
                      "' exists; choose another name, or use 'tfs key rotate' or 'tfs key revoke'"};
}

Refusal checkCertificateRequest(int64_t expires, const std::string& publicKey, int64_t now) {
  if (publicKey.empty() || publicKey.size() > kPublicKeyBytesMax)
    return {EINVAL, "the public key is malformed"};
  if (expires != 0 && expires <= now)
    return {EINVAL, "by the clock of the MDS, the key's expiry is in the past; give --expires"};
  return {};
}

}  // namespace

KeyTable::KeyTable(const View& view, Time now, std::function<uint64_t()> random,
                   std::optional<Time> expiryTime)
    : fsname_(fsname(view)),
      level_(featureLevels(view).level),
      now_(now),
      random_(std::move(random)) {
  const auto policy = view.get(kAuthPolicyKey);
  if (!policy) return;
  policy_ = stored_ = requireKeyData(auth::decodePolicy(*policy));
  authorities_ = requireKeyData(decodeAuthorities(view.get(kAuthoritiesKey).value_or("")));
  view.scan(kKeyRecordsPrefix, kKeyRecordsPrefix, [&](std::string_view, std::string_view value) {
    auto record = requireKeyData(decodeKeyRecord(value));
    const uint64_t id = record.key.id;
    records_.emplace_hint(records_.end(), id, std::move(record));
    return true;
  });
  const int64_t seconds =
      records_.size() >= auth::kKeysMax ? kExpiredKeySecondsIfFull : kExpiredKeySeconds;
  const int64_t expirySeconds = expiryTime.value_or(now).seconds;
  eraseIf([&](const KeyRecord& each) { return hasBeenExpiredFor(each, seconds, expirySeconds); });
}

// ---- the policy ----

Refusal KeyTable::enable(bool force) {
  if (level_ < kLevelKeys)
    return {EOPNOTSUPP, "keys require feature level " + std::to_string(kLevelKeys) +
                            ", but the file system is at level " + std::to_string(level_) +
                            "; run 'tfs upgrade' first"};
  if (policy_.mode == auth::Mode::kRequired && !force)
    return {EBUSY, "keys are required already; to accept nodes without a key again, add --force"};
  if (!isEnabled()) {
    auto authority = auth::createAuthority(fsname_);
    authorities_.own = auth::authorityId(authority);
    authorities_.valid.push_back({authorities_.own, std::move(authority)});
    authoritiesChanged_ = true;
  }
  policy_.mode = auth::Mode::kOptional;
  return {};
}

Refusal KeyTable::require() {
  if (!isEnabled()) return keysNotEnabled();
  policy_.mode = auth::Mode::kRequired;
  return {};
}

Refusal KeyTable::encrypt(bool on) {
  if (!isEnabled()) return keysNotEnabled();
  policy_.encryptData = on;
  return {};
}

// ---- keys ----

Refusal KeyTable::create(auth::KeyInfo key, const std::string& publicKey) {
  if (!isEnabled()) return keysNotEnabled();
  key.fsname = fsname_;
  key.generation = 1;
  do {
    key.id = random_();
  } while (key.id <= kOwnKeyId || records_.contains(key.id));
  if (auto wrong = auth::checkKeyInfo(key); !wrong.empty()) return {EINVAL, wrong};
  if (key.name == kOwnKeyName || key.name == kRescueKeyName)
    return {EINVAL, "the name '" + key.name + "' is reserved; choose another one"};
  if (const KeyRecord* existing = findValid(key.name)) {
    if (existing->publicKey != publicKey) return keyNameTaken(key.name);
    signAgain(*existing);
    return {};
  }
  if (auto wrong = checkCertificateRequest(key.expires, publicKey, now_.seconds); wrong.error != 0)
    return wrong;
  if (records_.size() >= auth::kKeysMax)
    return {ENOSPC, "the file system has " + std::to_string(auth::kKeysMax) +
                        " keys, which is the limit; a revoked key counts until it expires, or "
                        "until 'tfs key rotate --authority' has been finished"};
  KeyRecord record{.key = key, .created = now_.seconds, .lastExpiry = key.expires};
  sign(record, publicKey);
  records_.emplace(key.id, std::move(record));
  return {};
}

Refusal KeyTable::rotate(const KeyRotation& rotation) {
  if (!isEnabled()) return keysNotEnabled();
  KeyRecord* record = find(rotation.key);
  if (record == nullptr) return noSuchKey();
  auth::KeyInfo& key = record->key;
  if (record->revoked != 0)
    return {EINVAL, "the key '" + key.name + "' has been revoked; create a new one"};
  if (record->publicKey == rotation.publicKey && key.generation - 1 == rotation.generation) {
    signAgain(*record);
    return {};
  }
  if (key.generation != rotation.generation || key.generation == UINT32_MAX)
    return {EAGAIN, "another command has just rotated the key '" + key.name + "'"};
  if (const KeyRecord* valid = findValid(key.name); valid != nullptr && valid != record)
    return keyNameTaken(key.name);
  if (auto wrong = checkCertificateRequest(rotation.expires, rotation.publicKey, now_.seconds);
      wrong.error != 0)
    return wrong;
  // Without a grace period, a server with a slow clock must not grant one either.
  record->previousUntil = rotation.graceSeconds == 0 ? 0 : now_.seconds + rotation.graceSeconds;
  if (key.expires != 0) record->previousUntil = std::min(record->previousUntil, key.expires);
  const bool neverExpires = record->lastExpiry == 0 || rotation.expires == 0;
  record->lastExpiry = neverExpires ? 0 : std::max(record->lastExpiry, rotation.expires);
  key.expires = rotation.expires;
  ++key.generation;
  sign(*record, rotation.publicKey);
  return {};
}

Refusal KeyTable::revoke(const std::vector<NamedKey>& keys, bool force) {
  if (!isEnabled()) return keysNotEnabled();
  const bool hadAdminKey = hasValidKey(auth::Role::kAdmin);
  const bool hadServerKey = hasValidKey(auth::Role::kServer);
  for (const NamedKey& key : keys) {
    KeyRecord* record = find(key);
    if (record == nullptr) return noSuchKey();
    if (record->revoked != 0) continue;
    record->revoked = std::max<int64_t>(now_.seconds, 1);
    changed_.insert(key.id);
  }
  if (hadAdminKey && !hasValidKey(auth::Role::kAdmin) && !force)
    return {EBUSY,
            "no valid admin key would remain; create another one first, or add --force and use "
            "'mkfs.trainfs --rescue-key' to get back in"};
  if (hadServerKey && !hasValidKey(auth::Role::kServer) && !force)
    return {EBUSY,
            "no valid server key would remain, so every OSS would stop serving; create and install "
            "another one first, or add --force"};
  return {};
}

// ---- authorities ----

Refusal KeyTable::addAuthority(uint64_t old) {
  if (!isEnabled()) return keysNotEnabled();
  if (authorities_.valid.back().id != old) return {};
  if (authorities_.valid.size() >= auth::kAuthoritiesMax)
    return {EBUSY, "the last rotation of the authority has not been finished"};
  auto successor = auth::createSuccessor(authorities_.valid.back().authority, fsname_);
  const uint64_t id = auth::authorityId(successor);
  authorities_.valid.push_back({id, std::move(successor)});
  authoritiesChanged_ = true;
  return {};
}

Refusal KeyTable::switchAuthority(uint64_t old) {
  if (!isEnabled()) return keysNotEnabled();
  if (authorities_.own != old) return {};
  if (!isBeingReplaced(old))
    return {EINVAL, "the authority has no successor; run 'tfs key rotate --authority' first"};
  authorities_.own = authorities_.valid.back().id;
  authoritiesChanged_ = true;
  return {};
}

Refusal KeyTable::retireAuthority(uint64_t old) {
  if (!isEnabled()) return keysNotEnabled();
  if (authorities_.find(old) == nullptr) return {};
  if (!isBeingReplaced(old) || authorities_.own == old)
    return {EINVAL, "MDT0000 still needs that authority"};
  // The policy refuses every certificate of these keys from now on, even without a record.
  eraseIf([&](const KeyRecord& record) { return record.key.authority == old; });
  if (!hasValidKey(auth::Role::kAdmin))
    return {EBUSY, "the new authority has signed no valid admin key; rotate an admin key first"};
  authorities_.valid.erase(authorities_.valid.begin());
  // New key files must not trust the retired authority.
  authorities_.valid.back().authority.predecessor.clear();
  authorities_.valid.back().authority.crossCertificate.clear();
  authoritiesChanged_ = true;
  return {};
}

std::optional<StoreKeysOp> KeyTable::finish() {
  if (changed_.empty() && !authoritiesChanged_ && policy_ == stored_) return std::nullopt;
  const auto microseconds = static_cast<uint64_t>(std::max<int64_t>(now_.seconds, 0)) * 1'000'000 +
                            now_.nanoseconds / 1000;
  policy_.version = std::max(stored_.version + 1, microseconds);
  policy_.authorities.clear();
  for (const auto& authority : authorities_.valid) policy_.authorities.push_back(authority.id);
  policy_.keys.clear();
  for (const auto& [id, record] : records_) {
    if (record.revoked == 0 && record.key.generation == 1) continue;
    policy_.keys.push_back({.id = id,
                            .generation = record.key.generation,
                            .previousUntil = record.previousUntil,
                            .revoked = record.revoked != 0,
                            .isServer = record.key.role == auth::Role::kServer});
  }
  StoreKeysOp op{.baseVersion = stored_.version, .policy = auth::encodePolicy(policy_)};
  if (authoritiesChanged_)
    op.records.emplace_back(kAuthoritiesKey, encodeAuthorities(authorities_));
  for (const uint64_t id : changed_) {
    const auto found = records_.find(id);
    op.records.emplace_back(keyRecordKey(id),
                            found != records_.end() ? encodeKeyRecord(found->second) : "");
  }
  return op;
}

bool KeyTable::isBeingReplaced(uint64_t authority) const {
  return authorities_.valid.size() > 1 && authorities_.valid.front().id == authority;
}

bool KeyTable::hasValidKey(auth::Role role) const {
  return std::ranges::any_of(records_, [&](const auto& entry) {
    return entry.second.key.role == role && entry.second.isValid(now_.seconds);
  });
}

KeyRecord* KeyTable::find(const NamedKey& key) {
  const auto found = records_.find(key.id);
  return found != records_.end() && found->second.key.name == key.name ? &found->second : nullptr;
}

const KeyRecord* KeyTable::findValid(const std::string& name) const {
  for (const auto& [id, record] : records_)
    if (record.key.name == name && record.isValid(now_.seconds)) return &record;
  return nullptr;
}

void KeyTable::sign(KeyRecord& record, const std::string& publicKey) {
  record.key.authority = authorities_.valid.back().id;
  record.publicKey = publicKey;
  signAgain(record);
  changed_.insert(record.key.id);
}

void KeyTable::signAgain(const KeyRecord& record) {
  const StoredAuthority* signer = authorities_.find(record.key.authority);
  // NOLINTNEXTLINE(bugprone-suspicious-semicolon): it is in the macro
  KJ_REQUIRE(signer != nullptr, "the record of a key names an unknown authority");
  certificates_ = auth::issueCertificate(signer->authority, record.key, record.publicKey);
}

void KeyTable::eraseIf(const std::function<bool(const KeyRecord&)>& isObsolete) {
  for (const auto& [id, record] : records_)
    if (isObsolete(record)) changed_.insert(id);
  std::erase_if(records_, [&](const auto& entry) { return isObsolete(entry.second); });
}

KeyPage listKeys(const View& view, const std::string& name, uint64_t after, int64_t now) {
  KeyPage page;
  view.scan(keyRecordKey(after), kKeyRecordsPrefix, [&](std::string_view, std::string_view value) {
    auto record = requireKeyData(decodeKeyRecord(value));
    if (record.key.id == after || (!name.empty() && record.key.name != name) ||
        hasBeenExpiredFor(record, kExpiredKeySeconds, now))
      return true;
    if (page.records.size() + 1 == kKeysPerPage) page.next = record.key.id;
    page.records.push_back(std::move(record));
    return page.next == 0;
  });
  return page;
}

}  // namespace trainfs::mds
