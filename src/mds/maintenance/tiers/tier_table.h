// The tiers and rules of the present configuration, in the form that the MDS needs. It follows
// the OstTable by itself. Owned by the MDS event loop.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <unordered_map>

#include "mds/cluster/map/cluster_map.h"
#include "tiering/policy.h"

namespace trainfs::mds {

class TierTable {
 public:
  explicit TierTable(const OstTable& osts) : osts_(osts) {}

  bool any() const { return !osts_.config().tiers.empty(); }
  bool tracksHeat() const;
  uint64_t hourMs() const { return osts_.config().valueOf(kHeatHour, kHeatHourDefault); }
  // Valid until the event loop runs again.
  const tiering::Rules& rules();
  bool hasPathRules();
  bool isTiered(const std::string& pool) const;

  tiering::PerTier<tiering::TierSpace> space();
  // A tier whose OSTs are all down gives the pool of another one.
  tiering::PerTier<std::string> poolsForNewFiles();

  struct Location {
    std::optional<Tier> tier;  // that has at least 7/8 of the data on OSTs
    uint64_t storedBytes = 0;  // with all copies, or with the parity
  };
  Location locate(const Attributes& file, const Layout& layout);

 private:
  void refresh();
  std::optional<Tier> tierOf(ChainId chain) const;

  const OstTable& osts_;
  uint64_t configVersion_ = 0, spaceVersion_ = 0;
  tiering::Rules rules_;
  bool hasPathRules_ = false;
  std::unordered_map<uint32_t, Tier> ostTiers_;
  tiering::PerTier<tiering::TierSpace> space_;  // as of spaceVersion_
};

}  // namespace trainfs::mds
