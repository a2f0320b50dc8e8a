#include "admin/cluster/mount_attributes.h"

#include <spdlog/fmt/fmt.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <future>
#include <sstream>
#include <thread>
#include <tuple>

#include "admin/cluster/source_identity.h"
#include "striping/layout_text.h"
#include "striping/placement.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kAttributeBytesMax = 64 * kKiB;  // XATTR_SIZE_MAX

}  // namespace

Result<std::string> readMountAttribute(const std::string& point, const std::string& name) {
  std::string value(kAttributeBytesMax, '\0');
  auto full = "system.trainfs." + name;
  ssize_t length = getxattr(point.c_str(), full.c_str(), value.data(), value.size());
  if (length < 0) {
    bool unknown = errno == EOPNOTSUPP || errno == ENODATA || errno == ENOSYS;
    return Errno(unknown ? ENOTTY : errno);
  }
  value.resize(length);
  return value;
}

Mount withPresentServers(Mount mount) {
  // A client that is stopped never replies. The thread then ends with the process.
  constexpr std::chrono::seconds kClientTimeout{5};
  std::packaged_task ask([point = mount.point] {
    return std::tuple(readMountAttribute(point, "servers"), readMountAttribute(point, "uuid"),
                      readMountAttribute(point, "relay"));
  });
  auto reply = ask.get_future();
  std::thread(std::move(ask)).detach();
  Result<std::string> known = Errno(ENOTCONN);
  if (reply.wait_for(kClientTimeout) == std::future_status::ready) {
    auto [servers, uuid, relay] = reply.get();
    known = std::move(servers);
    if (uuid) expectUuid(mount.source, *uuid);
    if (relay) mount.relayPoint = mount.point;
    mount.clientHasKey = relay && *relay == "key";
  }
  if (known.errnoOrZero() == ENOTCONN) mount.failedPoints.push_back(mount.point);
  auto servers = known ? parseServers(*known) : std::vector<HostPort>();
  if (!servers.empty()) mount.servers = std::move(servers);
  return mount;
}

Mount withLocalRelay(Mount source) {
  if (geteuid() == 0) return source;
  for (Mount& mount : trainfsMounts()) {
    if (mount.fsname != source.fsname ||
        std::ranges::find_first_of(mount.servers, source.servers) == mount.servers.end())
      continue;
    const Mount present = withPresentServers(std::move(mount));
    source.relayPoint = present.relayPoint;
    source.clientHasKey = present.clientHasKey;
    break;
  }
  return source;
}

Result<Layout> readDefaultLayout(const std::string& path) {
  auto text = readMountAttribute(path, "layout");
  if (!text) return Errno(text.error() == Errno(ENOTTY) ? EOPNOTSUPP : text.error().code());
  if (text->empty()) return striping::defaultLayout();
  auto parsed = striping::parseLayout(*text);
  if (!parsed.error.empty()) return Errno(EPROTO);
  return parsed.layout;
}

Result<std::vector<NameOf>> readNames(const std::string& point, InodeId inode) {
  std::vector<NameOf> names;
  for (std::string cursor; cursor != "end";) {
    auto page = readMountAttribute(
        point, fmt::format("names.{:x}{}", inode.value, cursor.empty() ? "" : "." + cursor));
    if (!page) return page.error();
    std::istringstream fields(*page);
    auto next = [&fields] {
      std::string field;
      std::getline(fields, field, '\0');
      return field;
    };
    auto following = next();
    if (following.empty() || following == cursor) return Errno(EPROTO);
    cursor = following;
    while (fields.peek() != EOF) {
      auto parent = next(), name = next(), path = next();
      names.push_back({{std::strtoull(parent.c_str(), nullptr, 16)}, name, path});
    }
  }
  return names;
}

std::vector<FeatureLine> parseFeatures(const std::string& text) {
  std::vector<FeatureLine> features;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    FeatureLine feature;
    std::getline(fields, feature.name, '\t');
    std::getline(fields, feature.state, '\t');
    std::getline(fields, feature.detail);
    if (!feature.state.empty()) features.push_back(feature);
  }
  return features;
}

}  // namespace trainfs::tfs
