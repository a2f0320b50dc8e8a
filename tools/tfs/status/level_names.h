// What each feature level adds, for people. Pure.
#pragma once

#include <iterator>

#include "trainfs/protocol/feature_level.h"

namespace trainfs::tfs {

// The level is from 1 to kFeatureLevelMax.
inline const char* featuresOfLevel(FeatureLevel level) {
  static constexpr const char* kFeatures[] = {
      "data connections that OSTs share",
      "the replacement of lost OSTs",
      "several copies of file data",
      "asynchronous creates and unlinks",
      "migration, draining, rebalancing and tiers",
      "keys, and reserved ports for sessions without a key",
      "clones, snapshots, backups and recovery checkpoints",
      "the recovery of file times from a wrong clock",
      "protected snapshots, and faster work on trees",
      "backups that follow the changelog",
      "write-behind",
      "directory totals, and support for large clusters",
      "directories that are linked to S3 buckets",
      "lasting detection of restored OST disks",
      "protection of the last copy of linked files",
      "queued renames, snapshot mounts, and cheaper small files",
      "a trash for removed files",
      "erasure coding"};
  static_assert(std::size(kFeatures) == kFeatureLevelMax);
  return kFeatures[level - 1];
}

}  // namespace trainfs::tfs
