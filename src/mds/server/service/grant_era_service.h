// Revokes write grants: raises the grant era of this MDT, and announces it to the OSTs. See
// docs/design/security.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>

#include "auth/grants.h"
#include "mds/base/condition.h"
#include "mds/maintenance/policy/policy_parts.h"

namespace trainfs::mds {

class AccessService;

class GrantEraService {
 public:
  GrantEraService(const PolicyParts& parts, AccessService& access);

  // Resolves when every OST refuses the write grants from before this call, or has lost its lease.
  // Returns 0, or EOPNOTSUPP if the feature level is too low.
  kj::Promise<int> revoke();
  // Call it when the feature level may have risen, because that begins the first era.
  void kick() { work_.notify(); }
  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  auth::GrantEra storedEra() const;
  bool needsNewEra() const;
  kj::Promise<void> announce(uint32_t index, auth::GrantEra era);
  kj::Promise<bool> tryAnnounce(uint32_t index, auth::GrantEra era);

  const PolicyParts parts_;
  AccessService& access_;
  // Rounds of this leader, which run one at a time. Each raises the era by one.
  uint64_t wanted_ = 0, started_ = 0, finished_ = 0;
  auth::GrantEra announced_;  // an OST that registers gets the era in the reply
  Condition work_, roundFinished_;
};

}  // namespace trainfs::mds
