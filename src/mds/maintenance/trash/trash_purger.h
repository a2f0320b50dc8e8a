// Logs the purges that the leader makes by itself, and counts them. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/time.h>

#include <string>

#include "mds/base/statistics.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/trash/purge_pages.h"
#include "mds/maintenance/trash/trash_figures.h"

namespace trainfs::mds {

class TrashPurger {
 public:
  TrashPurger(const PolicyParts& parts, TrashFigures& figures, TrashStatistics& statistics)
      : parts_(parts), figures_(figures), statistics_(statistics) {}

  // False: the log has refused a command. The page must outlive the promise.
  kj::Promise<bool> expire(const PurgePage& page);
  // `reason` completes "because" in the log.
  kj::Promise<bool> purgeEarly(const PurgePage& page, std::string reason);

 private:
  kj::Promise<bool> commit(const PurgePage& page);

  PolicyParts parts_;
  TrashFigures& figures_;
  TrashStatistics& statistics_;
  kj::TimePoint nextWarning_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::mds
