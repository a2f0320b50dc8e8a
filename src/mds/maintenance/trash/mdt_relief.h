// Purges the trash early while the metadata store is short of space. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>

#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/policy/trash_policy.h"
#include "mds/maintenance/trash/trash_figures.h"
#include "mds/maintenance/trash/trash_purger.h"
#include "mds/replica/log/log.h"

namespace trainfs::mds {

class MdtRelief {
 public:
  MdtRelief(const PolicyParts& parts, Log& log, TrashPolicy& policy, TrashFigures& figures,
            TrashPurger& purger)
      : parts_(parts), log_(log), policy_(policy), figures_(figures), purger_(purger) {}

  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  // Also notifies the policy.
  uint64_t neededBytes();
  kj::Promise<void> relieve(uint64_t bytes);

  PolicyParts parts_;
  Log& log_;
  TrashPolicy& policy_;
  TrashFigures& figures_;
  TrashPurger& purger_;
  uint64_t purgedAtCount_ = 0;  // the commands in the store after the last purge
};

}  // namespace trainfs::mds
