// tfs getname: the names of mounted file systems, and what identifies each mount.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"

namespace trainfs::tfs {
namespace {

struct NameRequest {
  bool instance = false, fsname = false, uuid = false, json = false;
  bool showsPath = true;
};

// The device number is unique among the mounts of a node, and the same in their bind mounts. The
// kernel knows it without a request to the client.
Result<std::string> instanceOf(const Mount& mount) {
  struct statx status{};
  if (statx(AT_FDCWD, mount.point.c_str(), AT_STATX_DONT_SYNC, 0, &status) != 0)
    return Errno(errno);
  return fmt::format("{:016x}", makedev(status.stx_dev_major, status.stx_dev_minor));
}

int showName(const std::string& path, const Mount& mount, const NameRequest& request,
             nlohmann::json& all) {
  const auto instance = instanceOf(mount);
  const auto uuid = request.uuid || request.json ? readMountAttribute(mount.point, "uuid")
                                                 : Result<std::string>(std::string());
  if (const int code = instance ? uuid.errnoOrZero() : instance.errnoOrZero(); code != 0)
    return pathFailure(kGetname.name, path, code);
  if (request.json) {
    all.push_back({{"fsname", mount.fsname},
                   {"instance", *instance},
                   {"uuid", *uuid},
                   {"mounted_on", mount.point}});
    return 0;
  }
  if (request.uuid && uuid->empty())
    return pathFailure(kGetname.name, path, ENODATA, "the file system has no UUID");
  std::string text = mount.fsname + "-" + *instance;
  if (request.fsname != request.instance) text = request.fsname ? mount.fsname : *instance;
  if (request.uuid) text = *uuid;
  if (request.showsPath) text += " " + path;
  std::puts(listedName(text).c_str());
  return 0;
}

int showNameOfPath(const std::string& path, const std::vector<Mount>& mounts,
                   const NameRequest& request, nlohmann::json& all) {
  // A symbolic link can lead off the mount that the path seems to be on.
  std::error_code error;
  const auto real = std::filesystem::canonical(path, error);
  if (error) return pathFailure(kGetname.name, path, error.value());
  const Mount* mount = mountOf(mounts, real.string());
  if (mount == nullptr) return notOnTrainfs(kGetname.name, path, ENODEV);
  return showName(path, *mount, request, all);
}

int runGetname(int argc, char** argv) {
  NameRequest request;
  const OptionTable table = {{"instance", 'i', request.instance},
                             {"fsname", 'n', request.fsname},
                             {"uuid", 'u', request.uuid},
                             {"json", 0, request.json}};
  auto [exitStatus, paths] = readCommandLine(kGetname, argc, argv, table);
  if (exitStatus) return *exitStatus;
  request.showsPath = paths.size() != 1;
  const auto mounts = trainfsMounts();
  nlohmann::json all = nlohmann::json::array();
  const auto showMount = [&](auto& mount) { return showName(mount.point, mount, request, all); };
  const auto showPath = [&](auto& path) { return showNameOfPath(path, mounts, request, all); };
  const int result =
      paths.empty() ? firstErrorOf(mounts, showMount) : firstErrorOf(paths, showPath);
  if (request.json) printJson(all);
  return result;
}

}  // namespace

const Command kGetname = {"getname", "show the names of the mounted file systems",
                          R"(Usage: tfs getname [-n | -i | -u | --json] [PATH]...
Prints FSNAME-INSTANCE and the mount point of every trainfs mount, or of each PATH. With a single
PATH, it prints only the first word. INSTANCE identifies a mount among those of this node.

  -n, --fsname           print only the name of the file system
  -i, --instance         print only the instance
  -u, --uuid             print only the UUID of the file system
      --json             print JSON: fsname, instance, uuid, mounted_on

Example:
  tfs getname -n /mnt/trainfs
)",
                          runGetname};

}  // namespace trainfs::tfs
