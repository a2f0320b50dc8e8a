// Directory entries, always by a descriptor of their directory, so that no symlink that a user
// swaps in is followed. The functions throw Failure.
#pragma once

#include <sys/stat.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "trainfs/base/descriptor.h"
#include "tree/failure.h"

namespace trainfs::tfs {

std::string joinPath(const std::string& directory, const std::string& name);

// The file system's feature level is too low. The message says how to raise it.
struct LevelTooLow : Failure {
  using Failure::Failure;
};

// The mounts with the option snapshot that keep a snapshot from being deleted.
struct SnapshotMounts {
  uint32_t count = 0;
  std::vector<std::string> clients;  // HOST:MOUNTPOINT of some of them

  std::string describe() const;  // such as "mounted at a:/data, b:/data and 7 more"
};

// An open directory. The name "." means itself.
class Folder {
 public:
  explicit Folder(const std::string& path);
  Folder(Descriptor descriptor, std::string path)
      : descriptor_(std::move(descriptor)), path_(std::move(path)) {}

  int fd() const { return *descriptor_; }
  const std::string& path() const { return path_; }  // for messages
  std::string pathOf(const std::string& name) const;
  // For calls that take no descriptor.
  std::string procPath(const std::string& name) const;
  // The same for a program that this process runs.
  std::string procPathForChild(const std::string& name) const;

  std::vector<std::string> list() const;  // sorted
  // Nothing: there is no such entry, or in the second case no such directory.
  std::optional<struct stat> find(const std::string& name) const;
  std::optional<Folder> tryOpen(const std::string& name) const;
  struct stat stat(const std::string& name = ".") const;
  Folder open(const std::string& name) const;

  // Only the caller can enter it. With `near`, it is on the MDT of that inode.
  Folder makePrivate(const std::string& name, std::optional<ino_t> near = std::nullopt) const;
  // Adds or removes an InodeMark. EBUSY: it is the seal of a snapshot that is mounted.
  void mark(const std::string& name, uint32_t mark, bool remove = false) const;
  bool isImmutable() const;
  std::optional<uint32_t> marks() const;  // nothing: the mount's client is too old to say
  // False in a snapshot by a user other than root, who owns all of it.
  bool hasTrueOwners() const;
  bool hasSnapshots() const;  // false for an ordinary entry of that name
  SnapshotMounts mountsOf(const std::string& name) const;  // none if the client cannot say

 private:
  Descriptor descriptor_;
  std::string path_;
};

// Throws unless the directory is on a trainfs mount.
void requireTrainfs(const Folder& directory);
std::string temporaryName(const std::string& prefix);

struct EntryAttributes {
  struct stat status{};
  std::map<std::string, std::string> xattrs;
  std::string layout;  // a directory's own default
};
std::string layoutTextOf(const Folder& directory, const std::string& name);  // empty: it has none
EntryAttributes readAttributes(const Folder& directory, const std::string& name,
                               const struct stat& status);
// As cp -a: a user other than root sets what is allowed.
void applyAttributes(const Folder& directory, const std::string& name,
                     const EntryAttributes& wanted);

}  // namespace trainfs::tfs
