// The services that keep the trash out of the way: expiry, figures, and purges for space. See
// "Expiry and space" in docs/design/trash.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <set>
#include <utility>
#include <vector>

#include "mds/base/condition.h"
#include "mds/base/statistics.h"
#include "mds/coordination/multi_mdt/trash_space_peer.h"
#include "mds/maintenance/trash/mdt_relief.h"
#include "mds/maintenance/trash/ost_relief.h"
#include "mds/maintenance/trash/trash_expiry.h"
#include "mds/maintenance/trash/trash_figures.h"
#include "mds/maintenance/trash/trash_purger.h"

namespace trainfs::mds {

class TrashSpace final : public TrashSpacePeer {
 public:
  TrashSpace(const PolicyParts& parts, Log& log, TrashPolicy& policy, TrashStatistics& statistics,
             const TrashSpacePeers& peers);

  // Starts to purge the files that have a single copy on this OST, for as long as it is draining.
  void vacate(uint32_t ost);
  // Does that work. Runs as long as the server does.
  kj::Promise<void> run();
  // For the metrics.
  TrashGauges<uint64_t> gauges() const;

  kj::Promise<TrashTotals> trashTotals() override;
  kj::Promise<TrashShares> trashShares(std::vector<uint32_t> shortOsts) override {
    return osts.shares(std::move(shortOsts));
  }

  TrashFigures figures;
  TrashPurger purger;
  TrashExpiry expiry;
  OstRelief osts;
  MdtRelief mdt;

 private:
  PolicyParts parts_;
  std::set<uint32_t> toVacate_;
  Condition vacating_;
};

}  // namespace trainfs::mds
