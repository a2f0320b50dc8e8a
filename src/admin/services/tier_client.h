// What tfs asks the MDTs about tiers. Only for root.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "tiering/policy.h"
#include "tiering/rule_file.h"

namespace trainfs::tfs {

// A file without tiers removes the rules.
Failure loadTierRules(const Mount& mount, const tiering::RuleFile& file);

struct TierOverview {
  tiering::TierState state;
  tiering::Survey survey;
  uint64_t droppedReads = 0;
};
// Scans all files of all MDTs.
Failure surveyTiers(const Mount& mount, TierOverview& overview);

struct PlannedMove {
  tiering::FileFacts file;
  tiering::Move move;
  std::string path = {};  // from the root of the file system; empty if it is unknown
};
// Scans them again. Only the first `pathsMax` moves get a path.
Failure planMoves(const Mount& mount, tiering::Planner& planner, uint64_t pathsMax,
                  const std::function<void(const PlannedMove&)>& visit);

// The paths of inodes of one MDT, in the same order. After an error there are fewer.
std::vector<std::string> askPaths(const Mount& mdt, const std::vector<InodeId>& inodes);

}  // namespace trainfs::tfs
