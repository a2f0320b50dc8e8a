// A backup in a repository, and the tags of its restic snapshot (docs/formats/backup.md). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace trainfs::backup {

inline constexpr size_t kHoldTagsMax = 64;

// A plain backup stands alone. A chain is a base and the deltas that follow it.
enum class BackupForm : uint8_t { kPlain, kBase, kDelta };
const char* formName(BackupForm form);

// The names of released files whose data is only in one bucket.
struct BucketUse {
  uint64_t files = 0, bytes = 0;
  uint64_t unversionedFiles = 0;  // their origins have no version ID
  friend bool operator==(const BucketUse&, const BucketUse&) = default;
};
using BucketUses = std::map<std::string, BucketUse>;
// Buckets after the first kBucketUsesMax count as one, with the name kOtherBuckets.
inline constexpr size_t kBucketUsesMax = 256;
inline constexpr const char* kOtherBuckets = "...";
void addBucketUse(BucketUses& uses, const std::string& bucket, const BucketUse& more);

struct StoredBackup {
  std::string id, className;
  int64_t seconds = 0;  // when its snapshot was begun
  uint64_t files = 0, bytes = 0, addedBytes = 0;
  int64_t order = 0;  // `seconds`, or more if an earlier backup of the class has a later time
  std::string fileSystem = {};  // its UUID; empty: release 0.2.0 has made it
  BackupForm form = BackupForm::kPlain;
  std::string previous = {};  // of a delta: the ID of the backup that it changes
  // The entries other than directories that the class had; for a delta, with those of its chain.
  uint64_t treeFiles = 0;
  bool isPartial = false;               // it lacks files that could not be read
  std::vector<std::string> holds = {};  // the IDs of the backups that were held when it was made
  // The ID of the backup before it, and when a run last found that one unchanged. Empty: none did.
  std::string replaced = {};
  int64_t replacedSeconds = 0;
  // If it is part of a large loss of files: the ID of the backup before the count began to fall,
  // and when the loss became large.
  std::string beforeLoss = {};
  int64_t lossSeconds = 0;
  // For a delta, the sum over its chain. That also counts files that are replaced or removed.
  BucketUses buckets = {};
  friend bool operator==(const StoredBackup&, const StoredBackup&) = default;
};

// The UUID, or the word that stands for the lack of one.
std::string ownerName(const std::string& fileSystem);

// The newest one of the class at or before that time; without a time, the one that was made last.
// `backups` are oldest first. Without `fileSystem`, it can be of any. Null: there is none.
const StoredBackup* newestUntil(const std::vector<StoredBackup>& backups,
                                const std::string& className,
                                const std::optional<std::string>& fileSystem = std::nullopt,
                                int64_t seconds = INT64_MAX);

struct ResticSnapshot {
  std::string id;
  std::vector<std::string> tags;
  uint64_t files = 0, bytes = 0, addedBytes = 0;
};

// The backup will be partial if restic stores fewer than `expectedFiles`.
std::vector<std::string> tagsOf(const StoredBackup& backup, uint64_t expectedFiles);
// Oldest first. Leaves out the snapshots of other programs.
std::vector<StoredBackup> backupsAmong(const std::vector<ResticSnapshot>& snapshots);

}  // namespace trainfs::backup
