// The directories and attributes of a file system that is not mounted, for the commands that take
// HOST:/FSNAME/PATH. It is a session of the client library, with the key of this command, and needs
// no FUSE. Thread-safe, except for walk().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "admin/cluster/mount_attributes.h"
#include "admin/cluster/mounts.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

struct VolumeFile {
  InodeId inode;
  uint32_t mode = 0, links = 0, project = 0;
  uint32_t flags = 0;  // those of chattr(1), and the marks of snapshots
};

// The changes and names() fail with EPERM unless the caller is root or has an admin key.
class Volume {
 public:
  // The whole file system, whatever directory the source names. Throws Failure.
  explicit Volume(const Mount& fileSystem);
  ~Volume();

  // `path` starts at the root of the file system.
  Result<VolumeFile> find(const std::string& path, bool followsLink = true);
  Result<VolumeFile> lookUp(InodeId directory, const std::string& name);
  // As readNames().
  Result<std::vector<NameOf>> names(InodeId inode);

  // Some entries of a directory; none only if it is empty.
  Result<std::vector<std::string>> firstNames(InodeId directory);

  // As TreeWalk. The paths start with `shownAs`.
  using Visitor =
      std::function<bool(const std::string& path, const VolumeFile& file, unsigned depth)>;
  using Complaint = std::function<void(const std::string& path, int error)>;
  void walk(const VolumeFile& top, const std::string& shownAs, const Visitor& visit,
            const Complaint& complain);

  // These return 0 or an errno. ENOENT: the file has been removed.
  int setProject(InodeId inode, uint32_t project, bool inherits);
  int setXattr(InodeId inode, const std::string& name, const std::string& value);
  int removeXattr(InodeId inode, const std::string& name);
  int makeDirectory(const std::string& path);
  int removeFile(const std::string& path);
  // With the encoded messages of buckets.capnp. `reply` is empty if no MDS has replied.
  int callBucket(InodeId inode, std::string_view request, std::string& reply);
  Result<std::string> getXattr(InodeId inode, const std::string& name);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace trainfs::tfs
