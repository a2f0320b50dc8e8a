// Groups files into samples, and samples into shards. The same input gives the same plan. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "pack/index.h"
#include "pack/scan.h"

namespace trainfs::tfs::pack {

// The WebDataset convention: the type is what follows the first dot of the last name.
struct SampleName {
  std::string_view key, type;  // no type: WebDataset would not read the file
};
SampleName splitName(std::string_view name);

// Each part of a complete sample, as the types of which it needs one.
using Parts = std::vector<std::vector<std::string>>;
// "txt,jpg|png". Returns what is wrong, or an empty string.
std::string parseParts(std::string_view text, Parts& parts);

struct PlanOptions {
  uint64_t shardBytes = 256 << 20;
  Codec codec = Codec::kNone;
  bool splitsByType = false, shuffles = true, keepsIncomplete = true;
  uint64_t seed = 0;
  Parts parts;  // empty: the types that at least half of the samples have
};

// A shard ends when the estimate of its index reaches this.
inline constexpr uint64_t kPlannedIndexBytesMax = kIndexBytesMax / 2;
constexpr uint64_t plannedIndexBytes(size_t nameBytes) {
  return 200 + (3 * nameBytes);
}

struct PlannedTar {
  std::string name;
  // While it is written. It ends like the names of its files, so the rules of the tiers apply.
  std::string partialName;
};

struct PlannedMember {
  const SourceFile* file = nullptr;
  uint32_t tar = 0;
};

struct PlannedShard {
  ListedShard listed;
  bool isExtra = false;
  std::vector<PlannedTar> tars;
  std::vector<PlannedMember> members;
  uint64_t sourceBytes = 0;
};

struct Plan {
  std::vector<PlannedShard> shards;        // the extra ones last
  std::vector<Notice> incomplete, extras;  // by key
  uint64_t samples = 0;

  Manifest manifest() const;
};

// The expected size of a file in its shard.
using SizeEstimate = std::function<uint64_t(const SourceFile&)>;

// `files` are sorted by name, and must outlive the plan. Throws Failure.
Plan makePlan(const std::vector<SourceFile>& files, const PlanOptions& options,
              const SizeEstimate& estimate);

}  // namespace trainfs::tfs::pack
