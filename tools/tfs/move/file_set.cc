#include "tfs/move/file_set.h"

#include <dirent.h>
#include <fcntl.h>

#include <algorithm>
#include <filesystem>
#include <unordered_map>
#include <utility>

#include "admin/cluster/chains.h"
#include "admin/cluster/mount_attributes.h"
#include "tree/layout_xattr.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

class SeenFiles {
 public:
  // A file on the command line may be named again, or be in a tree that is named too.
  bool isNew(const struct stat& file, bool isNamed) {
    if (const auto found = namesLeft_.find(file.st_ino); found != namesLeft_.end()) {
      found->second = isNamed || found->second == kForever ? kForever : found->second - 1;
      if (found->second == 0) namesLeft_.erase(found);
      return false;
    }
    if (isNamed)
      namesLeft_[file.st_ino] = kForever;
    else if (file.st_nlink > 1 && namesLeft_.size() < kFilesMax)
      namesLeft_[file.st_ino] = file.st_nlink - 1;
    return true;
  }

 private:
  static constexpr size_t kFilesMax = 1'000'000;
  static constexpr nlink_t kForever = ~nlink_t{0};
  std::unordered_map<ino_t, nlink_t> namesLeft_;
};

}  // namespace

// O_DIRECT keeps the handle from streaming. O_NONBLOCK is for a FIFO that has just replaced the
// file. The two together keep the open from counting as heat where O_NOATIME, which only the owner
// may use, is refused.
Result<Descriptor> FoundFile::open() const {
  const int flags = O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC | (isNamed ? 0 : O_NOFOLLOW);
  Descriptor file(::open(reachable.c_str(), flags | O_NOATIME));
  if (!file && errno == EPERM) file = Descriptor(::open(reachable.c_str(), flags));
  if (!file) return Errno(errno);
  return file;
}

std::vector<FileSet> FileSet::of(const std::vector<std::string>& paths, Failures& failures) {
  const auto mounts = trainfsMounts();
  std::vector<FileSet> sets;
  for (const std::string& path : paths) {
    struct stat status{};
    if (stat(path.c_str(), &status) != 0) {
      failures.add(path, errno);
      continue;
    }
    if (!S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode)) {
      failures.add(path, EINVAL, "neither a file nor a directory");
      continue;
    }
    std::error_code ignored;
    const Mount* mount = mountOf(mounts, std::filesystem::canonical(path, ignored).string());
    if (mount == nullptr || ignored) {
      failures.add(path, ENOTTY, layoutError(ENOTTY));
      continue;
    }
    auto set = std::ranges::find_if(sets, [&](const FileSet& each) {
      return each.mount_.point == mount->point && each.device_ == status.st_dev;
    });
    if (set == sets.end()) {
      set = sets.emplace(sets.end());
      set->mount_ = *mount;
      set->device_ = status.st_dev;
    }
    set->paths_.push_back(path);
  }
  for (FileSet& set : sets) {
    set.status_ = askCluster(withPresentServers(set.mount_));
    if (!set.status_.error.empty())
      failures.add(set.mount_.point, EHOSTUNREACH, "cannot query the MDS: " + set.status_.error);
  }
  std::erase_if(sets, [](const FileSet& set) { return !set.status_.error.empty(); });
  return sets;
}

void FileSet::walk(const std::function<void(const FoundFile&)>& visit, Failures* failures) const {
  SeenFiles seen;
  const auto complain = [failures](const std::string& path, int error) {
    if (failures != nullptr) failures->add(path, error);
  };
  const auto visitEntry = [&](const Visit& entry) {
    if (entry.type != DT_DIR && entry.type != DT_REG) return false;
    FoundFile file{entry.path, entry.reachable(), {}, false};
    if (lstat(file.reachable.c_str(), &file.status) != 0) {
      if (errno != ENOENT) complain(entry.path, errno);
      return false;
    }
    if (file.status.st_dev != device_) return false;
    if (S_ISREG(file.status.st_mode) && seen.isNew(file.status, false)) visit(file);
    return S_ISDIR(file.status.st_mode);
  };
  TreeWalk tree(visitEntry, complain);
  for (const std::string& path : paths_) {
    FoundFile file{path, path, {}, true};
    if (stat(path.c_str(), &file.status) != 0)
      complain(path, errno);
    else if (S_ISDIR(file.status.st_mode))
      tree.run(path.ends_with('/') ? path : path + "/");  // the slash follows a symbolic link
    else if (seen.isNew(file.status, true))
      visit(file);
  }
}

bool FileSet::refresh() {
  auto fresh = askCluster(withPresentServers(mount_));
  if (!fresh.error.empty()) return false;
  status_ = std::move(fresh);
  return true;
}

void FileSet::refreshFor(const Layout& layout) {
  bool isStale = false;
  for (const Component& component : layout.components)
    for (const ChainId chain : component.chains)
      if (isReplicated(chain) && findChain(status_, chain) == nullptr)
        isStale |= fetchedFor_.insert(chain).second;
  if (isStale) refresh();
}

Result<Layout> layoutOf(const Descriptor& file) {
  return readLayout("/proc/self/fd/" + std::to_string(*file));
}

}  // namespace trainfs::tfs
