// The regular files that a command line names, directly or as trees. Belongs to one thread.
#pragma once

#include <sys/stat.h>

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"
#include "tfs/cli/command.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/result.h"

namespace trainfs::tfs {

struct FoundFile {
  const std::string& path;  // as it is printed
  std::string reachable;    // for system calls; valid only during the visit
  struct stat status;
  bool isNamed;  // on the command line, so a symbolic link is followed

  // For reading. That does not change the file's atime or heat.
  Result<Descriptor> open() const;
};

// The paths that are on one mount.
class FileSet {
 public:
  // Reports the paths that do not exist, are not on trainfs, or are neither files nor directories,
  // and the mounts whose MDS does not respond.
  static std::vector<FileSet> of(const std::vector<std::string>& paths, Failures& failures);

  // Stays on the mount, and follows no symbolic links below the paths. A file with several names is
  // visited once, while no more than a million such files have names that were not seen yet.
  // `failures` may be null.
  void walk(const std::function<void(const FoundFile&)>& visit, Failures* failures) const;

  const Mount& mount() const { return mount_; }
  const std::vector<std::string>& paths() const { return paths_; }
  const ClusterStatus& status() const { return status_; }
  // Fetches the status again. False: the MDS does not respond, and the old status stays.
  bool refresh();
  // The same, but only if the status lacks a chain of the layout.
  void refreshFor(const Layout& layout);

 private:
  Mount mount_;
  dev_t device_ = 0;
  std::vector<std::string> paths_;
  ClusterStatus status_;
  std::set<ChainId> fetchedFor_;
};

// The layout of an open file.
Result<Layout> layoutOf(const Descriptor& file);

}  // namespace trainfs::tfs
