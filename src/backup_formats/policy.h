// What is backed up, how often and where to: the policy file (man/trainfs-backup.5). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace trainfs::backup {

inline constexpr size_t kPolicyBytesMax = size_t{1} << 20;
inline constexpr size_t kDestinationsMax = 8, kClassesMax = 14, kPatternsMax = 1024;
// The class of the recovery checkpoint, which has no files.
inline constexpr const char* kCheckpointClass = "metadata";

struct Destination {
  std::string name;
  std::string repository;  // a directory, or "s3:" and a URL
  std::string passwordFile, credentialsFile, region, storageClass;
  uint64_t bytesPerSecond = 0;  // 0: no limit
  uint64_t timeoutSeconds = 60;
  bool isS3() const { return repository.starts_with("s3:"); }
  // Its data needs a thaw before it can be read.
  bool isArchived() const { return storageClass == "GLACIER" || storageClass == "DEEP_ARCHIVE"; }
};

struct BackupClass {
  std::string name;
  std::vector<std::string> patterns;
  uint64_t everySeconds = 0, keepSeconds = 0;
  std::vector<std::string> destinations = {};  // none: it is not backed up
};

struct Policy {
  std::string source;
  std::string mountSource;  // the same directory as HOST:/FSNAME[/PATH]; may be empty
  std::vector<std::string> exclude;
  uint64_t deltas = 0;                     // how many follow each full backup
  uint64_t proveEverySeconds = 24 * 3600;  // 0: never
  std::vector<Destination> destinations;
  std::vector<BackupClass> classes;  // in the order of matching; the last one takes the rest
  BackupClass checkpoint;

  const Destination* findDestination(const std::string& name) const;
  const BackupClass* findClass(const std::string& name) const;  // also the checkpoint's
  bool isExcluded(const std::string& path) const;
  // `path` is relative to the source. Null: it is excluded.
  const BackupClass* classOf(const std::string& path) const;
};

// Without destinations.
Policy defaultPolicy();

struct ParsedPolicy {
  Policy policy;
  std::string error;  // begins with "line N: " if it is about one
};
ParsedPolicy parsePolicy(std::string_view text);

// The most that the gap between two backups adds to the age of the older ones.
int64_t countedGapSeconds(const BackupClass& of);

}  // namespace trainfs::backup
