// The cluster's configuration at rest, and the changes that administrators make. Pure, but for
// reading the store.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mds/state/store/store.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::mds {

inline constexpr size_t kPoolsMax = 1024, kPoolMembersMax = 65536;  // members: of all together
// Only snapshot schedules, from kLevelOwnedSnapshots on, lead to more than 1,024. Only the status
// of backups, from kLevelBackups on, leads to more than 1,536.
inline constexpr size_t kParametersMax = 2048;
inline constexpr size_t kLostTargetsMax = 4096;

// One record has all of it (docs/formats/mdt.md).
std::string encodeClusterConfig(const ClusterConfig& config);
ClusterConfig decodeClusterConfig(std::string_view bytes);
ClusterConfig clusterConfig(const View& view);

// What a change came to: nothing, or an errno as cluster_config.capnp has them, and the reason.
struct Refusal {
  int error = 0;
  std::string message;
};

Refusal changePool(ClusterConfig& config, const std::string& name, PoolChange change,
                   const std::vector<uint32_t>& osts);
// It may be set only from kLevelReplication on.
bool isReplicationParameter(const std::string& name);
// No value: the default again.
Refusal setParameter(ClusterConfig& config, const std::string& name, std::optional<uint64_t> value);
// The same without any check.
void storeParameter(ClusterConfig& config, const std::string& name, std::optional<uint64_t> value);

}  // namespace trainfs::mds
