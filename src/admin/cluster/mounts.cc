#include "admin/cluster/mounts.h"

#include <algorithm>
#include <filesystem>

#include "base/server_list.h"
#include "trainfs/base/config.h"

namespace trainfs::tfs {
namespace {

void parseSource(Mount& mount) {
  size_t colon = mount.source.find(":/");
  if (colon == std::string::npos) return;
  auto servers = parseServers(mount.source.substr(0, colon));
  if (servers.empty()) return;
  mount.servers = std::move(servers);
  mount.fsname = mount.source.substr(colon + 2);
  mount.fsname.resize(std::min(mount.fsname.find('/'), mount.fsname.size()));  // a directory of it
}

const Mount* deepest(const std::vector<Mount>& mounts, const std::string& path) {
  const Mount* best = nullptr;
  for (const Mount& mount : mounts)
    if (isBelow(path, mount.point) && (!best || mount.point.size() > best->point.size()))
      best = &mount;
  return best;
}

}  // namespace

std::vector<MdsAddress> parseServers(const std::string& text) {
  std::vector<HostPort> parsed;
  if (!parseServerList(text, parsed).empty()) return {};
  std::vector<MdsAddress> servers;
  for (const HostPort& server : parsed) servers.push_back({server.host, server.port});
  return servers;
}

bool isBelow(const std::string& path, const std::string& top) {
  if (!path.starts_with(top)) return false;
  return path.size() == top.size() || top.back() == '/' || path[top.size()] == '/';
}

std::vector<Mount> trainfsMounts(const std::vector<MountLine>& lines) {
  std::vector<Mount> mounts;
  for (const MountLine& line : lines) {
    if (line.type != "trainfs" && line.type != "fuse.trainfs") continue;
    Mount mount = mountFrom(line.source);
    mount.point = line.mountPoint;
    mount.root = line.root;
    std::erase_if(mounts, [&](const Mount& other) { return other.point == mount.point; });
    mounts.push_back(std::move(mount));
  }
  return mounts;
}

Mount mountFrom(const std::string& source) {
  Mount mount{.source = source};
  parseSource(mount);
  return mount;
}

const Mount* mountOf(const std::vector<Mount>& mounts, const std::string& path) {
  std::error_code error;
  auto absolute = std::filesystem::absolute(path, error).lexically_normal().string();
  if (absolute.size() > 1 && absolute.back() == '/') absolute.pop_back();
  if (const Mount* mount = deepest(mounts, absolute)) return mount;
  auto real = std::filesystem::canonical(path, error);
  return error ? nullptr : deepest(mounts, real.string());
}

}  // namespace trainfs::tfs
