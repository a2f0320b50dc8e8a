// tfs path2fid, tfs fid2path: between names and what they name.
#include <sys/stat.h>

#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "admin/cluster/mount_attributes.h"
#include "admin/cluster/mounts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/unmounted.h"
#include "tfs/cli/command_line.h"
#include "tfs/layout/layout_format.h"

namespace trainfs::tfs {
namespace {

std::string fidLookupError(int code) {
  switch (code) {
    case EPERM:
      return "only root may look up the paths of a FID";
    case ESTALE:
      return "no such file";
    case ENOTTY:
      return "the mount's trainfs-client is too old to look up the paths of a FID";
    default:
      return std::strerror(code);
  }
}

// ---- path2fid ----

struct PathRequest {
  bool parents = false, json = false;
  std::vector<Mount> mounts;
};

int printFid(const std::string& path, const PathRequest& request, bool several,
             UnmountedFiles& unmounted, nlohmann::json& all) {
  const char* name = kPath2fid.name;
  InodeId inode;
  const Mount* mount = nullptr;
  Volume* volume = nullptr;
  if (namesUnmountedFile(path)) {
    const auto opened = unmounted.open(path, false);
    inode = opened.file.inode;
    volume = &opened.volume;
  } else {
    struct stat status{};
    if (lstat(path.c_str(), &status) != 0) return pathFailure(name, path, errno);
    mount = mountOf(request.mounts, path);
    if (mount == nullptr) return notOnTrainfs(name, path);
    inode = {status.st_ino};
  }
  std::vector<NameOf> names;
  if (request.parents) {
    auto found = volume != nullptr ? volume->names(inode) : readNames(mount->point, inode);
    if (const int code = found.errnoOrZero())
      return pathFailure(name, path, code, fidLookupError(code));
    names = *std::move(found);
  }
  nlohmann::json parents = nlohmann::json::array();
  std::string line;
  for (const NameOf& at : names) {
    if (at.parent == kNoInode) continue;
    parents.push_back({{"fid", formatFid(at.parent)}, {"name", at.name}});
    line += (line.empty() ? "" : "\t") + formatFid(at.parent) + "/" + listedName(at.name);
  }
  if (request.json) {
    nlohmann::json entry = {{"path", path}, {"fid", formatFid(inode)}};
    if (request.parents) entry["parents"] = parents;
    all.push_back(entry);
    return 0;
  }
  if (!request.parents) line = formatFid(inode);
  std::printf("%s%s%s\n", several ? listedName(path).c_str() : "", several ? ": " : "",
              line.c_str());
  return 0;
}

int runPath2fid(int argc, char** argv) {
  PathRequest request;
  auto [exitStatus, paths] = readCommandLine(
      kPath2fid, argc, argv, {{"parents", 'p', request.parents}, {"json", 0, request.json}});
  if (exitStatus) return *exitStatus;
  if (paths.empty()) return usageError(kPath2fid.name, "PATH must be specified");
  request.mounts = trainfsMounts();
  nlohmann::json all = nlohmann::json::array();
  UnmountedFiles unmounted;
  const int result = firstErrorOf(paths, [&](auto& path) {
    return reportingFailures(
        kPath2fid.name, [&] { return printFid(path, request, paths.size() > 1, unmounted, all); });
  });
  if (request.json) printJson(all);
  return result;
}

// ---- fid2path ----

struct FidRequest {
  bool printFid = false, nameOnly = false, nul = false, json = false;
  std::vector<Mount> mounts;  // of one name: they may show different parts of a file system
  Volume* volume = nullptr;   // for a source, which then stands in for the point of the one mount
};

std::string pathInMount(const NameOf& name, const Mount& mount, const FidRequest& request) {
  if (request.nameOnly) return name.parent == kNoInode ? "/" : name.name;
  size_t above = mount.root == "/" ? 0 : mount.root.size();
  return mount.point + (name.path == "/" ? "" : name.path.substr(above));
}

// Of what the mount shows; never none.
Result<std::vector<NameOf>> namesOn(const Mount& mount, Volume* volume, InodeId inode) {
  auto names = volume != nullptr ? volume->names(inode) : readNames(mount.point, inode);
  if (!names) return names;
  std::erase_if(*names, [&](const NameOf& found) {
    return !found.path.empty() && !isBelow(found.path, mount.root);
  });
  if (names->empty()) return Errno(ENOENT);
  return names;
}

int printPaths(const std::string& text, const FidRequest& request, nlohmann::json& all) {
  const char* name = kFid2path.name;
  InodeId inode;
  if (!parseFid(text, inode))
    return failure(name, "'" + text + "' is not a FID such as [0x0:0x2:0x0]", EINVAL);
  const Mount* mount = &request.mounts.front();
  auto names = namesOn(*mount, request.volume, inode);
  for (size_t i = 1; !names && i < request.mounts.size(); i++) {
    mount = &request.mounts[i];
    names = namesOn(*mount, request.volume, inode);
  }
  if (!names) {
    int code = names.error().code();
    auto why = code == ENOENT ? "the file is not under " + mount->point : fidLookupError(code);
    return failure(name, text + ": " + why, code);
  }
  int result = 0;
  nlohmann::json paths = nlohmann::json::array();
  for (const NameOf& found : *names) {
    if (found.path.empty() && !request.nameOnly) {
      result = failure(name, text + ": a path is longer than 16 KiB", ENAMETOOLONG);
      continue;
    }
    auto path = pathInMount(found, *mount, request);
    paths.push_back(path);
    if (request.json) continue;
    if (request.printFid) std::printf("%s ", formatFid(inode).c_str());
    std::printf("%s%c", listedName(path).c_str(), request.nul ? '\0' : '\n');
  }
  if (request.json) all.push_back({{"fid", formatFid(inode)}, {"paths", paths}});
  return result;
}

// Mounts by the file system's name, or the one that a path lies on. Returns 0 or the status to end
// with.
int findMounts(const std::string& where, std::vector<Mount>& chosen) {
  auto mounts = trainfsMounts();
  for (const Mount& mount : mounts)
    if (mount.fsname == where) chosen.push_back(mount);
  if (!chosen.empty()) return 0;
  // Any word is a path in the current directory: a misspelt name must not be taken for one.
  struct stat status{};
  if (where.find('/') == where.npos && lstat(where.c_str(), &status) != 0)
    return failure(kFid2path.name, "no file system '" + where + "' is mounted here", ENODEV);
  const Mount* found = mountOf(mounts, where);
  if (found == nullptr) return notOnTrainfs(kFid2path.name, where);
  chosen.push_back(*found);
  return 0;
}

int runFid2path(int argc, char** argv) {
  FidRequest request;
  const OptionTable table = {{"print-fid", 'f', request.printFid},
                             {"name", 'n', request.nameOnly},
                             {"print0", '0', request.nul},
                             {"json", 0, request.json}};
  auto [exitStatus, words] = readCommandLine(kFid2path, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (words.size() < 2) return usageError(kFid2path.name, "a mount and a FID must be specified");
  UnmountedFiles unmounted;
  const int code = reportingFailures(kFid2path.name, [&] {
    if (!namesUnmountedFile(words[0])) return findMounts(words[0], request.mounts);
    const auto opened = unmounted.open(words[0]);
    request.volume = &opened.volume;
    request.mounts = {{.point = opened.fileSystem.source, .root = "/"}};
    return 0;
  });
  if (code != 0) return code;
  nlohmann::json all = nlohmann::json::array();
  words.erase(words.begin());
  const int result = firstErrorOf(words, [&](auto& fid) { return printPaths(fid, request, all); });
  if (request.json) printJson(all);
  return result;
}

}  // namespace

const Command kPath2fid = {"path2fid", "show the FID of a file",
                           R"(Usage: tfs path2fid [--parents] [--json] PATH...
Prints the file identifier (FID) of each PATH. A FID does not change when the file is renamed.
Symbolic links are not followed. Without a mount, write PATH as HOST[,HOST...]:/FSNAME/PATH.

  -p, --parents          print the parent FID and the name of each hard link (requires root)
      --json             print JSON: path, fid and, with --parents, the fid and name of each link

Examples:
  tfs path2fid /mnt/trainfs/corpus.bin
  tfs path2fid --parents /mnt/trainfs/corpus.bin    list all its hard links
)",
                           runPath2fid};

const Command kFid2path = {"fid2path", "show the paths of a FID",
                           R"(Usage: tfs fid2path [OPTION]... FSNAME|PATH|SOURCE FID...
Prints every path (hard link) of the file or directory with the given FID. The file system is
the mounted one of that FSNAME, or the one that contains PATH. With a SOURCE,
HOST[,HOST...]:/FSNAME, no mount is needed. The brackets around a FID are optional. Requires root,
because the lookup bypasses directory permissions.

  -f, --print-fid        print the FID before each path
  -n, --name             print only the last component of each path
  -0, --print0           end each path with a NUL instead of a newline
      --json             print JSON: fid, paths

Examples:
  tfs fid2path trainfs '[0x0:0x2a:0x0]'                  quote brackets to prevent shell globbing
  tfs fid2path /mnt/trainfs 0x0:0x2a:0x0 0x0:0x2b:0x0
)",
                           runFid2path};

}  // namespace trainfs::tfs
