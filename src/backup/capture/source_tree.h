// The live tree below the source of a policy, by path and by inode. Paths are relative to the
// source. Snapshots and unfinished restores count as outside it. The functions throw Failure.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "admin/cluster/mounts.h"
#include "backup/capture/change_hints.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

// The paths that an entry may have had, as far as the changelog goes back.
struct FormerPaths {
  std::set<std::string> paths;
  int64_t movedSeconds = 0;   // when it or a directory above it last moved; 0: never
  bool isIncomplete = false;  // an error has hidden some of the paths
};

struct LiveDirectory;
using LiveDirectoryPtr = std::shared_ptr<const LiveDirectory>;
struct LiveDirectory {
  Folder folder;
  struct stat status;
  LiveDirectoryPtr parent;  // null: it is the source
  std::string name, path;   // when it was opened
  FormerPaths former;
};

struct LiveEntry {
  LiveDirectoryPtr in;
  std::string name;
  struct stat status;

  std::string path() const { return joinPath(in->path, name); }
};

// The directory and the last name.
std::pair<std::string, std::string> splitLastName(const std::string& path);

// Throws for a path that restic could not store or restore below another directory.
void requireShortPath(const std::string& path);

class SourceTree {
 public:
  SourceTree(const std::string& source, const Mount& mount, const ChangeHints& hints);

  const LiveDirectoryPtr& top() const { return top_; }
  static bool isHidden(const LiveDirectory& in, const std::string& name);
  // Null or nothing: there is no such directory or entry.
  LiveDirectoryPtr open(const LiveDirectoryPtr& in, const std::string& name);
  LiveDirectoryPtr open(const std::string& path);
  std::optional<LiveEntry> find(const std::string& path);
  // Those inside the source. Nothing: the inode is gone.
  std::optional<std::vector<std::string>> pathsOf(uint64_t inode) const;

  FormerPaths formerPathsOf(const LiveDirectory& in, const std::string& name, uint64_t inode);
  // Call it when the hints have changed.
  void forgetFormerPaths() { everyPath_.clear(); }

  struct LinkWay {
    std::vector<std::string> through;  // the symlinks in the middle of the path
    std::string target;                // it need not exist; empty: outside the source
  };
  LinkWay wayOf(const LiveEntry& link);

  // Throws if the source itself has moved, which hides all moves below it.
  void requireUnmoved() const;

 private:
  std::string pathInMount() const;
  bool isHidden(const std::string& path) const;
  // The present path of a directory, and its former ones.
  FormerPaths everyPathOf(uint64_t directory);
  std::optional<std::string> belowSource(const std::string& absolute) const;

  const std::string source_, point_;
  const ChangeHints& hints_;
  const bool isWholeFileSystem_;  // otherwise most inodes rightly have no name in the mount
  LiveDirectoryPtr top_;
  std::string prefix_;  // of the source in the mount, with a slash at each end
  std::map<uint64_t, FormerPaths> everyPath_;
};

}  // namespace trainfs::tfs
