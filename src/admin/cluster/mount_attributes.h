// What a mount tells of itself: the attributes system.trainfs.* of what is on it
// (docs/formats/mount.md). Answered by the client even while no server is, but for names.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "admin/cluster/mounts.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

// ENOTTY: no trainfs mount, or an older client.
Result<std::string> readMountAttribute(const std::string& point, const std::string& name);

// The same mount with the servers of MDT0 that its client knows now: those of the source may have
// been replaced since. Unchanged if the client cannot say.
Mount withPresentServers(Mount mount);

// For a source that is not named by a path: lets a user other than root query the MDS through a
// mount of the same file system, if this node has one.
Mount withLocalRelay(Mount source);

// What new files get in directories without a layout of their own. EOPNOTSUPP: an older client.
Result<Layout> readDefaultLayout(const std::string& path);

struct NameOf {
  InodeId parent;    // none: the mount's root itself
  std::string name;  // empty then
  std::string path;  // below the mount, from '/' on; empty: too long
};
// All names of an inode below the mount's root. EPERM: not the superuser. ESTALE: no such inode.
Result<std::vector<NameOf>> readNames(const std::string& point, InodeId inode);

// What does not belong is left out. Pure.
struct FeatureLine {
  std::string name, state, detail;  // state: yes, no, or - for a figure
};
std::vector<FeatureLine> parseFeatures(const std::string& text);

}  // namespace trainfs::tfs
