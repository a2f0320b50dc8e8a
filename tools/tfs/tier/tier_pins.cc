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

#include "tfs/access/sources.h"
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

 private:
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
    const uint16_t mdt = InodeId{status.st_ino}.birthMdt();
    mdts_.resize(each.depth);
    // The MDS follows only the first name of a file, which may be outside the tree.
    const bool isLinked = each.type == DT_REG && status.st_nlink > 1;
    int outcome = 0;
    if (tier_ && (mdts_.empty() || mdts_.back() != mdt || isLinked)) {
      const char* name = tiering::nameOf(*tier_);
      outcome = lsetxattr(path.c_str(), tiering::kPinXattr, name, std::strlen(name), 0);
    } else if (lgetxattr(path.c_str(), tiering::kPinXattr, nullptr, 0) >= 0) {
      outcome = lremovexattr(path.c_str(), tiering::kPinXattr);
    }
    if (outcome != 0 && errno != ENOENT && errno != ENODATA) complain(each.path, errno);
    mdts_.push_back(mdt);
    return true;
  }

  const std::optional<Tier> tier_;
  dev_t device_ = 0;
  std::vector<uint16_t> mdts_;  // of the directories on the way down
  int result_ = 0;
};

// Unpinning cannot make an exception inside a pinned tree.
int checkNoPinAbove(const std::filesystem::path& path, const Mount& mount) {
  for (auto above = path.parent_path(); isBelow(above, mount.point); above = above.parent_path()) {
    if (getxattr(above.c_str(), tiering::kPinXattr, nullptr, 0) >= 0)
      return failure(kTierCommand,
                     path.string() + " is in the pinned tree " + above.string() +
                         "; unpin that tree, or pin this path to another tier",
                     EBUSY);
    if (above == above.root_path()) break;
  }
  return 0;
}

int checkTierExists(const Mount& mount, Tier tier) {
  const auto status = askCluster(mount, kStatusSummary);
  if (!status.error.empty()) return unreachable(kTierCommand, mount, status);
  if (std::ranges::count(status.config.tiers, tier, &PoolTier::tier) != 0) return 0;
  return failure(kTierCommand,
                 std::string("the ") + tiering::nameOf(tier) +
                     " tier has no pool; see `tfs tier show` and `tfs tier load`",
                 ENOENT);
}

}  // namespace

int pinTrees(const std::vector<std::string>& paths, std::optional<Tier> tier) {
  if (geteuid() != 0) return failure(kTierCommand, "only root may pin and unpin files", EPERM);
  int result = 0;
  std::string checkedMount;
  for (const std::string& given : paths) {
    std::error_code error;
    const auto path = std::filesystem::canonical(given, error);
    const auto pinOne = [&](const Mount& mount) {
      int code = tier ? 0 : checkNoPinAbove(path, mount);
      if (tier && checkedMount != mount.point) code = checkTierExists(mount, *tier);
      if (code != 0) return code;
      checkedMount = mount.point;
      return TreePinner(tier).run(path);
    };
    const int code = error ? failure(kTierCommand, given + ": " + error.message(), error.value())
                           : forEachMount(kTierCommand, {path}, pinOne);
    if (result == 0) result = code;
  }
  return result;
}

}  // namespace trainfs::tfs
