#include "admin/cluster/mounts.h"

#include <algorithm>
#include <filesystem>

#include "base/server_list.h"
#include "protocol/hidden_root.h"
#include "trainfs/base/config.h"

namespace trainfs::tfs {
namespace {

const Mount* deepest(const std::vector<Mount>& mounts, const std::string& path) {
  const Mount* best = nullptr;
  for (const Mount& mount : mounts)
    if (isBelow(path, mount.point) && (!best || mount.point.size() > best->point.size()))
      best = &mount;
  return best;
}

}  // namespace

std::vector<HostPort> parseServers(const std::string& text) {
  std::vector<HostPort> servers;
  if (!parseServerList(text, servers).empty()) return {};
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
    mount.root = withoutHiddenRoot(line.root);
    std::erase_if(mounts, [&](const Mount& other) { return other.point == mount.point; });
    mounts.push_back(std::move(mount));
  }
  return mounts;
}

Mount mountFrom(const std::string& source) {
  Mount mount{.source = source};
  size_t colon = source.find(":/");
  if (colon != std::string::npos) mount.servers = parseServers(source.substr(0, colon));
  if (mount.servers.empty()) return mount;
  mount.fsname = source.substr(colon + 2);
  mount.fsname.resize(std::min(mount.fsname.find('/'), mount.fsname.size()));  // a directory of it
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
