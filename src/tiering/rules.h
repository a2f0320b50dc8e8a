// The tiering rules as plain values, and the record that ClusterConfig::tierRules stores
// (docs/formats/tiers.md). Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/protocol/cluster_config.h"
#include "trainfs/types.h"

namespace trainfs::tiering {

inline constexpr std::array kTiers = {Tier::kHot, Tier::kWarm, Tier::kCold};
template <typename T>
using PerTier = std::array<T, kTiers.size()>;
constexpr size_t indexOf(Tier tier) {
  return static_cast<size_t>(tier) - 1;
}
const char* nameOf(Tier tier);
std::optional<Tier> parseTier(std::string_view name);  // in any letter case
// As stored and sent: 0 is none.
std::optional<Tier> tierFromNumber(uint8_t number);
uint8_t numberOf(std::optional<Tier> tier);

// A tier's name, on a file or directory. It overrides the rules and heat.
inline constexpr const char* kPinXattr = "trusted.trainfs.tier";
// Read-only; the MDS computes it.
inline constexpr const char* kHeatXattr = "trainfs.heat";
// As the value of trainfs.layout, followed by a size: places an empty file again for that size.
inline constexpr std::string_view kExpectedSizePrefix = "expected_size=";

inline constexpr size_t kRulesMax = 256, kPatternsPerKeyMax = 256;
inline constexpr size_t kPatternBytesMax = 1024, kPatternDepthMax = 63;
inline constexpr uint64_t kAnySize = UINT64_MAX;
inline constexpr double kRateMax = 1e9, kAgeHoursMax = 1e6;

// A file matches if it meets all conditions. An empty list is no condition.
struct Rule {
  std::vector<std::string> paths, names;
  uint64_t minBytes = 0, maxBytes = kAnySize;  // both inclusive
  bool ignoreCase = false;
  Tier tier = Tier::kWarm;
  bool pin = false;        // heat does not move the file
  ParityCode parity = {};  // the manager encodes the file once it is cold

  bool hasSize() const { return minBytes != 0 || maxBytes != kAnySize; }
  friend bool operator==(const Rule&, const Rule&) = default;
};

struct Policy {
  double promoteAbove = 10, demoteBelow = 0.1;    // reads per hour
  uint8_t highWatermark = 85, lowWatermark = 75;  // percent of a tier
  uint64_t smallFileBytes = 16 * kMiB, largeFileBytes = 10 * kGiB;
  double minAgeHours = 24;
  friend bool operator==(const Policy&, const Policy&) = default;
};

struct Rules {
  std::vector<Rule> rules;       // the first match decides
  std::optional<Tier> newFiles;  // for files that match no rule; none: any OST
  Policy policy;
  // Since when clients report reads, in Unix milliseconds; 0: they do not. The MDS sets it.
  int64_t trackedSinceMs = 0;
  friend bool operator==(const Rules&, const Rules&) = default;
};

// Both return what is wrong, as the rest of a sentence about the key, or an empty string.
std::string checkNamePattern(std::string_view pattern);
std::string checkPathPattern(std::string_view pattern);

// Such rules need kLevelParity.
bool hasParityRules(const Rules& rules);

std::string encodeRules(const Rules& rules);
// Returns nothing if the record is corrupt or of a newer version. No bytes are the defaults.
std::optional<Rules> decodeRules(std::string_view record);

// Clients need only this, so the record's second byte says it.
inline bool hasSizeRules(std::string_view record) {
  return record.size() > 1 && record[1] == 1;
}

inline bool tracksHeat(const ClusterConfig& config) {
  return config.valueOf(kHeat, config.tiers.empty() && !config.hasBucketLinks() ? 0 : 1) != 0;
}

}  // namespace trainfs::tiering
