// Collects what the tiering policy needs to know about files. An object serves one snapshot, within
// one turn of the MDS event loop.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "mds/maintenance/tiers/directory_paths.h"
#include "mds/maintenance/tiers/heat_table.h"
#include "mds/maintenance/tiers/tier_table.h"
#include "tiering/rule_match.h"

namespace trainfs::mds {

class FactFinder {
 public:
  FactFinder(const View& view, TierTable& tiers, const DirectoryPaths& paths, const HeatTable& heat,
             const std::string& rootLayout);

  // Of a regular file.
  tiering::FileFacts factsOf(const InodeRecord& file, const Layout& layout);
  // Paths that were missing or out of date; see DirectoryPaths::fetch().
  const std::vector<Way::Above>& stale() const { return stale_; }

 private:
  struct Directory {
    std::optional<Tier> pin;
    std::optional<tiering::DirectoryRules> rules;  // none if no rule can pin its files
    bool pathIsMissing = false;
  };
  const Directory& directoryOf(InodeId inode);
  void findPin(const InodeRecord& file, tiering::FileFacts& facts);

  const View& view_;
  TierTable& tiers_;
  const DirectoryPaths& paths_;
  const HeatTable& heat_;
  HeatReader storedHeat_;
  const std::string& rootLayout_;
  const tiering::HeatClock clock_;
  const bool rulesPin_;
  std::unordered_map<InodeId, Directory> directories_;
  std::vector<Way::Above> stale_;
};

}  // namespace trainfs::mds
