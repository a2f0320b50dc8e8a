// tfs tier pin and tfs tier unpin.
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "tfs/access/manager_warning.h"
#include "tfs/access/sources.h"
#include "tfs/access/unmounted.h"
#include "tfs/cli/command.h"
#include "tfs/tier/tier_commands.h"
#include "tiering/rules.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

// An MDT finds pins only on its own directories. So a tree has one at its top, and one wherever it
// continues on another MDT.
class TreePinner {
 public:
  explicit TreePinner(std::optional<Tier> tier) : tier_(tier) {}

  int run(const std::string& top) {
    TreeWalk([this](const Visit& each) { return visit(each); },
             [this](const std::string& path, int error) { complain(path, error); })
        .run(top);
    return result_;
  }

  int run(const UnmountedFile& top, const std::string& shownAs) {
    top.volume.walk(
        top.file, shownAs,
        [&](const std::string& path, const VolumeFile& file, unsigned depth) {
          return visit(top.volume, path, file, depth);
        },
        [this](const std::string& path, int error) { complain(path, error); });
    return result_;
  }

 private:
  // Call it for each file, in the order of the walk.
  bool needsPin(InodeId inode, bool isLinkedFile, unsigned depth) {
    mdts_.resize(depth);
    // The MDS follows only the first name of a file, which may be outside the tree.
    const bool isTop = mdts_.empty() || mdts_.back() != inode.birthMdt() || isLinkedFile;
    mdts_.push_back(inode.birthMdt());
    return tier_ && isTop;
  }

  bool visit(Volume& volume, const std::string& path, const VolumeFile& file, unsigned depth) {
    if (!S_ISDIR(file.mode) && !S_ISREG(file.mode)) return false;
    int error = 0;
    if (needsPin(file.inode, S_ISREG(file.mode) && file.links > 1, depth)) {
      error = volume.setXattr(file.inode, tiering::kPinXattr, tiering::nameOf(*tier_));
    } else {
      error = volume.getXattr(file.inode, tiering::kPinXattr).errnoOrZero();
      if (error == 0) error = volume.removeXattr(file.inode, tiering::kPinXattr);
    }
    if (error != 0 && error != ENOENT && error != ENODATA) complain(path, error);
    return error != EPERM || depth != 0;
  }

  void complain(const std::string& path, int error) {
    const int code = failure(kTierCommand, path + ": " + std::strerror(error), error);
    if (result_ == 0) result_ = code;
  }

  bool visit(const Visit& each) {
    if (each.type != DT_DIR && each.type != DT_REG) return false;
    const std::string path = each.reachable();
    struct stat status{};
    if (lstat(path.c_str(), &status) != 0) {
      if (errno != ENOENT) complain(each.path, errno);
      return false;
    }
    if (each.depth == 0) device_ = status.st_dev;
    if (status.st_dev != device_) return false;
    int outcome = 0;
    if (needsPin({status.st_ino}, each.type == DT_REG && status.st_nlink > 1, each.depth)) {
      const char* name = tiering::nameOf(*tier_);
      outcome = lsetxattr(path.c_str(), tiering::kPinXattr, name, std::strlen(name), 0);
    } else if (lgetxattr(path.c_str(), tiering::kPinXattr, nullptr, 0) >= 0) {
      outcome = lremovexattr(path.c_str(), tiering::kPinXattr);
    }
    if (outcome != 0 && errno != ENOENT && errno != ENODATA) complain(each.path, errno);
    return true;
  }

  const std::optional<Tier> tier_;
  dev_t device_ = 0;
  std::vector<uint16_t> mdts_;  // of the directories on the way down
  int result_ = 0;
};

// Unpinning cannot make an exception inside a pinned tree.
int refuseToUnpin(const std::string& path, const std::string& pinnedTree) {
  return failure(kTierCommand,
                 path + " is in the pinned tree " + pinnedTree +
                     "; unpin that tree, or pin this path to another tier",
                 EBUSY);
}

int checkNoPinAbove(const UnmountedFile& top, const std::string& given) {
  const auto names = top.volume.names(top.file.inode);
  if (!names) return pathFailure(kTierCommand, given, names.errnoOrZero());
  std::filesystem::path above = names->empty() ? "" : names->front().path;
  while (above.has_relative_path()) {
    above = above.parent_path();
    const auto directory = top.volume.find(above);
    if (directory && top.volume.getXattr(directory->inode, tiering::kPinXattr))
      return refuseToUnpin(given, top.fileSystem.source + above.string());
  }
  return 0;
}

int checkNoPinAbove(const std::filesystem::path& path, const Mount& mount) {
  for (auto above = path.parent_path(); isBelow(above, mount.point); above = above.parent_path()) {
    if (getxattr(above.c_str(), tiering::kPinXattr, nullptr, 0) >= 0)
      return refuseToUnpin(path, above);
    if (above == above.root_path()) break;
  }
  return 0;
}

int checkTierExists(const Mount& mount, Tier tier) {
  const auto status = askCluster(mount, kStatusSummary);
  if (!status.error.empty()) return unreachable(kTierCommand, mount, status);
  if (std::ranges::count(status.config.tiers, tier, &PoolTier::tier) != 0) {
    warnIfNoManager(kTierCommand, mount, "pinned files do not move");
    return 0;
  }
  return failure(kTierCommand,
                 std::string("the ") + tiering::nameOf(tier) +
                     " tier has no pool; see `tfs tier show` and `tfs tier load`",
                 ENOENT);
}

}  // namespace

int pinTrees(const std::vector<std::string>& paths, std::optional<Tier> tier) {
  if (geteuid() != 0 && !std::ranges::all_of(paths, namesUnmountedFile))
    return failure(kTierCommand, "only root may pin and unpin files", EPERM);
  std::string checkedPlace;
  const auto checkTierOnce = [&](const Mount& mount) {
    const int code = checkedPlace == mount.place() ? 0 : checkTierExists(mount, *tier);
    if (code == 0) checkedPlace = mount.place();
    return code;
  };
  UnmountedFiles unmounted;
  return firstErrorOf(paths, [&](const std::string& given) {
    if (namesUnmountedFile(given)) {
      return reportingFailures(kTierCommand, [&] {
        const auto top = unmounted.open(given);
        const int code = tier ? checkTierOnce(top.fileSystem) : checkNoPinAbove(top, given);
        return code != 0 ? code : TreePinner(tier).run(top, given);
      });
    }
    std::error_code error;
    const auto path = std::filesystem::canonical(given, error);
    if (error) return failure(kTierCommand, given + ": " + error.message(), error.value());
    return forEachMount(kTierCommand, {path}, [&](const Mount& mount) {
      const int code = tier ? checkTierOnce(mount) : checkNoPinAbove(path, mount);
      return code != 0 ? code : TreePinner(tier).run(path);
    });
  });
}

}  // namespace trainfs::tfs
