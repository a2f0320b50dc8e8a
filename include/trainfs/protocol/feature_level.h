// Feature levels: which formats and protocols a file system uses. A program supports every level
// from 0 to kFeatureLevelMax. A level that has been released never changes.
// docs/operators/upgrades.md lists the levels; docs/design/metadata.md says how to add one.
#pragma once

#include <cstdint>

namespace trainfs {

using FeatureLevel = uint32_t;

// A client may use one data connection for all OSTs and MDTs of an OSS port (bulk frame version 4).
inline constexpr FeatureLevel kLevelSharedConnections = 1;

// An OST can be declared lost, and a new target can take over its index.
inline constexpr FeatureLevel kLevelLostOsts = 2;

// File data can have several copies, on chains of OSTs.
inline constexpr FeatureLevel kLevelReplication = 3;

// A client can hold a directory, and create and unlink files in it asynchronously.
inline constexpr FeatureLevel kLevelAsyncDirops = 4;

// File data can move to other OSTs while it is in use: migration, draining, rebalancing and tiers.
inline constexpr FeatureLevel kLevelRelocation = 5;

// A file system can have keys. Without a key, a session needs a reserved port.
inline constexpr FeatureLevel kLevelKeys = 6;

// Files can share their objects: clones and snapshots. The MDS can take recovery checkpoints.
inline constexpr FeatureLevel kLevelSnapshots = 7;

// The time of an MDT, and the ctime of an inode, can go back after a clock was ahead.
inline constexpr FeatureLevel kLevelClockSteps = 8;

// The MDS protects snapshots and works on trees in pages, and the OSSs clone shared objects.
inline constexpr FeatureLevel kLevelOwnedSnapshots = 9;

// The changelog can stand in for a walk, and backups have more status parameters.
inline constexpr FeatureLevel kLevelBackups = 10;

// The parameter write-behind, and more kinds of changes in a batch.
inline constexpr FeatureLevel kLevelWriteBehind = 11;

// Directories have totals, and the other records and requests for large clusters.
inline constexpr FeatureLevel kLevelScale = 12;

// Directories can be linked to S3 buckets, and files can be released.
inline constexpr FeatureLevel kLevelBuckets = 13;

// Each MDT stores how far the index of each OST has got, and so recognizes a restored disk image.
inline constexpr FeatureLevel kLevelOstCommits = 14;

// The MDS protects the last copy of a linked file, and stores the last export to each key.
inline constexpr FeatureLevel kLevelSafeBuckets = 15;

// A batch can rename and link files, and the other formats that make small files cheaper.
inline constexpr FeatureLevel kLevelSmallFiles = 16;

// The MDS can keep what was removed in a trash.
inline constexpr FeatureLevel kLevelTrash = 17;

// Files can be erasure coded, on parity groups.
inline constexpr FeatureLevel kLevelParity = 18;

inline constexpr FeatureLevel kFeatureLevelMax = kLevelParity;

// What each MDT stores. Neither value ever decreases, and `level` never exceeds `floor`.
struct FeatureLevels {
  FeatureLevel floor = 0;  // programs that do not support this level are refused
  FeatureLevel level = 0;  // the formats and protocols of this level are in use
  friend bool operator==(const FeatureLevels&, const FeatureLevels&) = default;
};

}  // namespace trainfs
