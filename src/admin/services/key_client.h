// The requests of tfs to the key service of MDT0; see keys.capnp. Each waits for an election, and
// takes a bounded time.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "auth/policy.h"

namespace trainfs::tfs {

// See KeyEntry in keys.capnp.
struct ListedKey {
  auth::KeyInfo key;
  int64_t created = 0, previousUntil = 0, revoked = 0;
  bool expired = false, inGrace = false;

  bool isValid() const { return revoked == 0 && !expired; }
};

// See RefusedKey in keys.capnp.
struct RefusedPeer {
  std::string host, name, reason;
  uint64_t keyId = 0;
  uint32_t generation = 0;
  auth::Role role = auth::Role::kClient;
};

// Every method throws Failure. Those that return a number return the version of the policy.
class KeyClient {
 public:
  explicit KeyClient(const Mount& mount) : mount_(mount) {}

  auth::Policy policy() const;
  std::vector<RefusedPeer> refused() const;
  // By name, and the oldest first. An empty name lists all.
  std::vector<ListedKey> list(const std::string& name = {}) const;

  // Both generate a private key, and return the text of the key file. `key.root` is the inode that
  // `key.path` must lead to, or kNoInode.
  std::string create(const auth::KeyInfo& key) const;
  std::string rotate(const auth::KeyInfo& key, uint32_t graceSeconds, int64_t expires) const;
  uint64_t revoke(const std::vector<ListedKey>& keys, bool force) const;

  uint64_t enable(bool force) const;
  uint64_t require() const;
  uint64_t encrypt(bool on) const;

  uint64_t addAuthority(uint64_t old) const;
  uint64_t switchAuthority(uint64_t old) const;
  uint64_t retireAuthority(uint64_t old) const;

 private:
  const Mount& mount_;
};

}  // namespace trainfs::tfs
