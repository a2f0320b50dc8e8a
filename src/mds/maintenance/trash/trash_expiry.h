// Purges the records that are older than the parameter `trash`. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>

#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/trash/trash_figures.h"
#include "mds/maintenance/trash/trash_purger.h"

namespace trainfs::mds {

class TrashExpiry {
 public:
  TrashExpiry(const PolicyParts& parts, TrashFigures& figures, TrashPurger& purger)
      : parts_(parts), figures_(figures), purger_(purger) {}

  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  // Records from before this time have expired.
  uint64_t expiryNs() const;
  kj::Promise<void> expireUser(uint32_t uid, uint64_t oldestNs, uint64_t beforeNs);

  PolicyParts parts_;
  TrashFigures& figures_;
  TrashPurger& purger_;
};

}  // namespace trainfs::mds
