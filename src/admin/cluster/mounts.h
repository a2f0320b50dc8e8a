// Which trainfs file systems are mounted here, from /proc/self/mountinfo.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/mountinfo.h"
#include "trainfs/base/host_port.h"

namespace trainfs::tfs {

struct Mount {
  std::string point;   // mounted on
  std::string root;    // the directory there: "/", or one below it (mount --bind, containers)
  std::string source;  // HOST[:PORT][,HOST[:PORT]...]:/FSNAME
  std::string fsname;  // empty: the source has another form
  std::vector<HostPort> servers;
  // Mount points of this file system whose client has exited or does not respond.
  std::vector<std::string> failedPoints;
  uint32_t mdt = 0;  // to which `servers` belong
  // A mount point whose client queries the MDS for users (relay_client.h). Empty: there is none.
  std::string relayPoint;
  bool clientHasKey = false;  // that client

  // For messages and commands: the mount point, or the source if the command was given that.
  const std::string& place() const { return point.empty() ? source : point; }
  Mount withServers(std::vector<HostPort> others) const {
    Mount mount = *this;
    mount.servers = std::move(others);
    return mount;
  }
};

// HOST[:PORT][,HOST[:PORT]...]. None: it is something else.
std::vector<HostPort> parseServers(const std::string& text);

// Those of type trainfs or fuse.trainfs; one per mount point, the last mounted there.
std::vector<Mount> trainfsMounts(const std::vector<MountLine>& lines = readMountLines());
// One that is not there: what `source` would mount.
Mount mountFrom(const std::string& source);

// Whether a path is `top` or below it. Both are absolute.
bool isBelow(const std::string& path, const std::string& top);

// The one that a path lies on; null: none. Looks at names first and at the file system only if it
// must, so that it answers even when the servers do not.
const Mount* mountOf(const std::vector<Mount>& mounts, const std::string& path);

}  // namespace trainfs::tfs
