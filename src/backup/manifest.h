// What a backup records beside its files: their layouts, and what shows that one has changed
// (docs/formats/backup.md).
#pragma once

#include <cstdint>
#include <functional>
#include <iosfwd>
#include <string>

#include "trainfs/types.h"

namespace trainfs::backup {

struct ManifestEntry {
  enum class Kind : char { kDirectory = 'd', kFile = 'f', kSparseFile = 's' };
  Kind kind = Kind::kFile;
  std::string path;  // below the source; empty: the source itself
  uint64_t inode = 0, sizeBytes = 0;
  Time mtime, ctime;
  std::string layout;  // as text; empty: a directory without a default
  friend bool operator==(const ManifestEntry&, const ManifestEntry&) = default;
};

void writeManifestHeader(std::ostream& out);
void writeManifestEntry(std::ostream& out, const ManifestEntry& entry);
// Throws std::runtime_error if it is malformed, or if a path could leave the source.
void readManifest(std::istream& in, const std::function<void(ManifestEntry)>& take);

// Not empty, not absolute, and without "." or ".." or an empty name.
bool isPlainRelativePath(const std::string& path);

}  // namespace trainfs::backup
