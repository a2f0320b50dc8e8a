// What a backup records beside its files: their identities, layouts and flags, and what shows that
// one has changed (docs/formats/backup.md).
#pragma once

#include <cstdint>
#include <functional>
#include <iosfwd>
#include <string>

#include "trainfs/types.h"

namespace trainfs::backup {

struct ManifestHeader {
  // Version 1 has only directories and regular files, and no `begun`, flags or projects.
  // Version 3 also has released files.
  int version = 2;
  Time begun;  // when the run began
  friend bool operator==(const ManifestHeader&, const ManifestHeader&) = default;
};

// The S3 object that has the data of a released file. See Origin in buckets.capnp.
struct StoredOrigin {
  std::string bucket = {}, key = {}, version = {}, etag = {};
  bool isExported = false;
  friend bool operator==(const StoredOrigin&, const StoredOrigin&) = default;
};
// Whether an MDS could have it for a released file, and the key stays below the bucket's prefix.
bool isValidOrigin(const StoredOrigin& origin, uint64_t sizeBytes);

// One name of an inode. From version 2 on, a manifest that has an inode has all its names, and the
// directories above them. The order of the entries is arbitrary.
struct ManifestEntry {
  enum class Kind : char {
    kDirectory = 'd',
    kFile = 'f',
    kSparseFile = 's',
    kReleased = 'r',  // the backup has an empty file with its attributes
    kSymlink = 'l',
    kSpecial = 'o',  // a device, FIFO or socket
    kMissing = 'm',  // the run could not clone it, or could not list the directory
  };
  Kind kind = Kind::kFile;
  std::string path;  // below the source; empty: the source itself
  uint64_t inode = 0, sizeBytes = 0;
  Time mtime, ctime;
  std::string layout;  // as text; empty: a directory without a default
  uint32_t flags = 0;  // of chattr(1)
  uint32_t project = 0;
  std::string target = {};   // of a symlink
  StoredOrigin origin = {};  // of a released file
  friend bool operator==(const ManifestEntry&, const ManifestEntry&) = default;

  bool hasData() const { return kind == Kind::kFile || kind == Kind::kSparseFile; }
  bool isRegular() const { return hasData() || kind == Kind::kReleased; }
};

void writeManifestHeader(std::ostream& out, Time begun);
void writeManifestEntry(std::ostream& out, const ManifestEntry& entry);
// Call it after the last entry if one was a released file. It raises the version in the header.
void markManifestWithOrigins(std::ostream& out);
// Throws std::runtime_error if it is malformed, or if a path could leave the source.
ManifestHeader readManifest(std::istream& in, const std::function<void(ManifestEntry)>& take);

// The paths that a delta removes, with all below them, before its own entries are added.
void writeRemovedPath(std::ostream& out, const std::string& path);
// Throws like readManifest().
void readRemovedPaths(std::istream& in, const std::function<void(std::string)>& take);

// Not empty, not absolute, and without "." or ".." or an empty name.
bool isPlainRelativePath(const std::string& path);

}  // namespace trainfs::backup
