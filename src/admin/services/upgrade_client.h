// The requests of `tfs upgrade` to the leaders of the MDTs. Each call takes a bounded time.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::tfs {

// See UpgradeBlocker in mds.capnp.
struct UpgradeBlocker {
  std::string kind, name, reason;
  bool transient = false;
};

struct MdtLevels {
  uint16_t index = 0;
  Mount source;  // has the servers of this MDT

  // The result of the last request.
  Failure error;
  FeatureLevels levels;
  std::vector<UpgradeBlocker> blockers;
  uint32_t unlistedBlockers = 0;
};

enum class UpgradeStep { kCheck, kRaiseFloor, kActivate };  // as in mds.capnp

// All MDTs, in the order of their indexes. If MDT0 cannot list them: only MDT0, with the error.
std::vector<MdtLevels> listMdts(const Mount& mount);

// Asks the MDT for one step towards kFeatureLevelMax, and stores the result in `mdt`.
void requestStep(MdtLevels& mdt, UpgradeStep step, bool allowDownOsts);

}  // namespace trainfs::tfs
