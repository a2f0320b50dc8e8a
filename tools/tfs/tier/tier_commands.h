// The subcommands of tfs tier. Each returns its exit code.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "admin/cluster/mounts.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::tfs {

inline constexpr const char* kTierCommand = "tier";
inline constexpr const char* kNoTiers = "no pool has a tier; see `tfs tier --help`";

int showTierStatus(const Mount& mount, bool json);
// Lists at most `limit` files, and counts all.
int showTierPlan(const Mount& mount, uint64_t limit, bool json);
// No tier: unpins.
int pinTrees(const std::vector<std::string>& paths, std::optional<Tier> tier);

}  // namespace trainfs::tfs
