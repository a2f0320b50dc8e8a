// The manifests of the backups that a restore uses, each as a tree. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <iosfwd>
#include <string>
#include <unordered_set>
#include <vector>

#include "backup_formats/manifest.h"

namespace trainfs::backup {

using EntryId = uint32_t;
inline constexpr EntryId kNoEntry = UINT32_MAX;
inline constexpr size_t kTreeDepthMax = 2048;

// One name in one backup. Its ID is greater than that of its parent. Origins stay in the manifest,
// because they would take much memory.
struct StoredEntry {
  std::string name;
  const std::string* text = nullptr;  // the layout, or the target of a symlink
  uint64_t inode = 0, sizeBytes = 0;
  EntryId parent = kNoEntry, firstChild = kNoEntry, nextSibling = kNoEntry;
  uint32_t flags = 0, project = 0;
  uint32_t backup = 0;  // an index of manifests()
  ManifestEntry::Kind kind = ManifestEntry::Kind::kDirectory;
  bool isImplied = false;  // a directory that the manifest does not describe

  bool isDirectory() const { return kind == ManifestEntry::Kind::kDirectory; }
  bool isReleased() const { return kind == ManifestEntry::Kind::kReleased; }
  bool isRegular() const {
    return kind == ManifestEntry::Kind::kFile || kind == ManifestEntry::Kind::kSparseFile ||
           isReleased();
  }
};

struct StoredManifest {
  uint32_t chain = 0;
  int version = 2;
  Time begun;                    // never earlier than that of the previous one in the chain
  std::vector<EntryId> entries;  // ascending; the first is the root
  std::vector<std::string> removed;
};

class StoredEntries {
 public:
  StoredEntries() = default;
  StoredEntries(const StoredEntries&) = delete;
  StoredEntries& operator=(const StoredEntries&) = delete;

  // Add the backups of a chain one after another, beginning with the base. `removed` is null except
  // for a delta. `seconds` is the time for a manifest of version 1. Throws like readManifest().
  void add(uint32_t chain, int64_t seconds, std::istream& manifest, std::istream* removed);
  // For the symlinks and special files that a manifest of version 1 omits.
  void addSpecial(EntryId directory, std::string name);

  const std::vector<StoredManifest>& manifests() const { return manifests_; }
  size_t size() const { return entries_.size(); }
  const StoredEntry& operator[](EntryId id) const { return entries_[id]; }
  std::string pathOf(EntryId id) const;  // in its backup

 private:
  EntryId append(uint32_t backup, EntryId parent, std::string name);

  std::deque<StoredEntry> entries_;
  std::vector<StoredManifest> manifests_;
  std::unordered_set<std::string> texts_;
};

// The names in a path, without empty ones.
std::vector<std::string> namesInPath(const std::string& path);

}  // namespace trainfs::backup
