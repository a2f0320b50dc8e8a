// What administrators lay down for the whole cluster, as plain values. MDT0 keeps it, the other
// MDTs take it over from there, and the cluster map tells it to everybody.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "trainfs/types.h"

namespace trainfs {

// A number by which all servers of the cluster go, instead of by their own options.
struct Parameter {
  std::string name;
  uint64_t value = 0;
  friend bool operator==(const Parameter&, const Parameter&) = default;
};

// Those that there are; man/tfs-set_param.1 says what they mean.
struct ParameterKind {
  const char* name;
  uint64_t least, most;
};
inline constexpr ParameterKind kEvictAfter = {"evict-after", 1, 86400},
                               kQosThreshold = {"qos-threshold-rr", 0, 100};
// From kLevelReplication on.
inline constexpr ParameterKind kDefaultCopies = {"copies", 1, kCopiesMax},
                               kCopiesInTwoRacks = {"copies-in-two-racks", 0, 1},
                               kCopiesShareNodes = {"copies-share-nodes", 0, 1},
                               kChainsPerOst = {"chains-per-ost", 1, 64},
                               kRebuildAfter = {"rebuild-after", 1, 30 * 86400},   // seconds
                               kRebuildRate = {"rebuild-rate", 1, 1 << 20},        // MiB/s per OST
                               kScrubInterval = {"scrub-interval", 0, 365 * 86400},  // seconds
                               kScrubRate = {"scrub-rate", 1, 1 << 20};            // MiB/s per OST
inline constexpr uint64_t kChainsPerOstDefault = 8, kRebuildAfterDefault = 600,
                          kRebuildRateDefault = 200, kScrubIntervalDefault = 30 * 86400,
                          kScrubRateDefault = 50;
// From kLevelRelocation on.
inline constexpr ParameterKind kAutoRebalance = {"auto-rebalance", 0, 1},
                               kRebalanceThreshold = {"rebalance-threshold", 1, 100},  // percent
                               kMoveRate = {"move-rate", 1, 1 << 20},  // MiB/s of the manager
                               kHeat = {"heat", 0, 1},  // not set: on with tiers or buckets
                               // The milliseconds that count as an hour for heat and tiering.
                               kHeatHour = {"heat-hour-ms", 10, 3'600'000};
inline constexpr uint64_t kRebalanceThresholdDefault = 10, kMoveRateDefault = 100,
                          kHeatHourDefault = 3'600'000;
// Whether a session without a key needs a port below 1024. It can be set at any level, and counts
// from kLevelKeys on. The default is 1.
inline constexpr ParameterKind kReservedPort = {"reserved-port", 0, 1};
// Whether mounts return from writes and directory operations before the servers have replied. From
// kLevelWriteBehind on. The default is 0.
inline constexpr ParameterKind kWriteBehind = {"write-behind", 0, 1};
// Whether mounts with write-behind also queue the renames and links of files. From kLevelSmallFiles
// on. The default is 0.
inline constexpr ParameterKind kQueuedRenames = {"queued-renames", 0, 1};
// From kLevelSafeBuckets on. The default of the first is 1. Only MDT0 sets the second.
inline constexpr ParameterKind kBucketPrefetch = {"bucket-prefetch", 0, 1},
                               kBucketsLinked = {"buckets-linked", 0, 1};
// From kLevelTrash on, in seconds: how long the trash keeps what was removed (by default 0: it is
// off), and how long a file must have existed to be kept.
inline constexpr ParameterKind kTrash = {"trash", 0, 365 * 86400},
                               kTrashMinAge = {"trash-min-age", 0, 86400};
inline constexpr uint64_t kTrashMinAgeDefault = 60;
// From kLevelParity on, in seconds: how long a file with a parity setting must be unmodified before
// the manager encodes it.
inline constexpr ParameterKind kParityAfter = {"parity-after", 0, 365 * 86400};
inline constexpr uint64_t kParityAfterDefault = 3600;
inline constexpr ParameterKind kParameterKinds[] = {
    kAutoRebalance, kChainsPerOst, kDefaultCopies, kCopiesInTwoRacks, kCopiesShareNodes,
    kEvictAfter,    kHeat,         kHeatHour,      kMoveRate,         kQosThreshold,
    kRebalanceThreshold, kRebuildAfter, kRebuildRate, kReservedPort, kScrubInterval, kScrubRate,
    kWriteBehind, kBucketPrefetch, kQueuedRenames, kTrash, kTrashMinAge, kParityAfter};

// From fastest to slowest. The values are stored and sent.
enum class Tier : uint8_t { kHot = 1, kWarm = 2, kCold = 3 };
struct PoolTier {
  std::string pool;
  Tier tier = Tier::kWarm;
  friend bool operator==(const PoolTier&, const PoolTier&) = default;
};
inline constexpr size_t kTierRulesBytesMax = 64 * kKiB, kManagerJobsBytesMax = 16 * kKiB;

enum class PoolChange { kMake, kAdd, kRemove, kDestroy };  // as in cluster_config.capnp

// A target that must never serve again. The entry stays when another target takes over the index.
struct LostTarget {
  uint32_t index = 0;  // of the OST
  std::string uuid;
  friend bool operator==(const LostTarget&, const LostTarget&) = default;
};

struct ClusterConfig {
  uint64_t version = 0;               // grows by one with each change; 0: nothing laid down yet
  std::vector<Pool> pools;            // by name
  std::vector<Parameter> parameters;  // likewise; those that were set
  std::vector<LostTarget> lostTargets = {};  // oldest first; only from kLevelLostOsts on
  std::vector<uint32_t> maintenance = {};    // OSTs, ascending; only from kLevelReplication on
  // The rest is empty below kLevelRelocation.
  std::vector<uint32_t> draining = {};  // OSTs that get no new objects, ascending
  std::vector<uint32_t> removed = {};   // OSTs that have left the file system, ascending
  std::vector<PoolTier> tiers = {};     // by pool name
  std::string tierRules = {};           // see src/tiering
  std::string managerJobs = {};         // what trainfs-manager has been asked to do

  bool isDraining(uint32_t index) const { return std::ranges::binary_search(draining, index); }
  bool isRemoved(uint32_t index) const { return std::ranges::binary_search(removed, index); }
  bool hasBucketLinks() const { return valueOf(kBucketsLinked, 0) != 0; }
  bool isLost(uint32_t index, const std::string& uuid) const {
    for (auto& target : lostTargets)
      if (target.index == index && target.uuid == uuid) return true;
    return false;
  }
  uint64_t valueOf(const ParameterKind& kind, uint64_t otherwise) const {
    for (auto& parameter : parameters)
      if (parameter.name == kind.name) return parameter.value;
    return otherwise;
  }
  friend bool operator==(const ClusterConfig&, const ClusterConfig&) = default;
};

}  // namespace trainfs
