// The keys, authorities and policy of a file system, with the rules for changing them. A table is
// read from MDT0's store, changed in memory, and turned into one command. After a refusal it must
// be dropped. A change that has been made before succeeds and changes nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "auth/policy.h"
#include "mds/server/keys/key_records.h"
#include "mds/state/model/command.h"
#include "mds/state/settings/cluster_config.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// The record of an expired key stays this long. It can still be renewed, and a server with a slow
// clock still refuses it if it was revoked. A full table uses the shorter time.
inline constexpr int64_t kExpiredKeySeconds = 24 * 3600, kExpiredKeySecondsIfFull = 3600;
inline constexpr size_t kKeysPerPage = 512;

struct NamedKey {
  std::string name;
  uint64_t id = 0;
};

// See `rotate` in keys.capnp.
struct KeyRotation {
  NamedKey key;
  uint32_t generation = 0;
  std::string publicKey;
  uint32_t graceSeconds = 0;
  int64_t expires = 0;
};

// The methods throw auth::Error for a public key that cannot be signed.
class KeyTable {
 public:
  // Throws kj::Exception if a record is corrupt. Drops the records that have long expired at
  // `expiryTime`, by default `now`.
  KeyTable(const View& view, Time now, std::function<uint64_t()> random,
           std::optional<Time> expiryTime = {});

  Refusal enable(bool force);
  // The others need a file system that has keys.
  Refusal require();
  Refusal encrypt(bool on);

  // Chooses the ID, and fills in the name of the file system.
  Refusal create(auth::KeyInfo key, const std::string& publicKey);
  Refusal rotate(const KeyRotation& rotation);
  // The result of the last create() or rotate().
  const std::string& certificates() const { return certificates_; }
  Refusal revoke(const std::vector<NamedKey>& keys, bool force);

  // See keys.capnp.
  Refusal addAuthority(uint64_t old);
  Refusal switchAuthority(uint64_t old);
  Refusal retireAuthority(uint64_t old);

  // Call it once, after the changes. Empty if there are none.
  std::optional<StoreKeysOp> finish();
  uint64_t policyVersion() const { return policy_.version; }

 private:
  bool isEnabled() const { return !authorities_.valid.empty(); }
  bool isBeingReplaced(uint64_t authority) const;
  bool hasValidKey(auth::Role role) const;
  KeyRecord* find(const NamedKey& key);
  const KeyRecord* findValid(const std::string& name) const;
  void sign(KeyRecord& record, const std::string& publicKey);
  void signAgain(const KeyRecord& record);
  void eraseIf(const std::function<bool(const KeyRecord&)>& isObsolete);

  const std::string fsname_;
  const FeatureLevel level_;
  const Time now_;
  const std::function<uint64_t()> random_;
  auth::Policy stored_, policy_;
  Authorities authorities_;
  std::map<uint64_t, KeyRecord> records_;
  std::set<uint64_t> changed_;  // records, including erased ones
  bool authoritiesChanged_ = false;
  std::string certificates_;
};

// See `list` in keys.capnp. Throws kj::Exception if a record is corrupt.
struct KeyPage {
  std::vector<KeyRecord> records;
  uint64_t next = 0;
};
KeyPage listKeys(const View& view, const std::string& name, uint64_t after, int64_t now);

}  // namespace trainfs::mds
