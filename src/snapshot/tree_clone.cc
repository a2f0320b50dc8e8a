#include "snapshot/tree_clone.h"

#include <fcntl.h>

#include <algorithm>
#include <array>
#include <climits>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "admin/output/progress.h"
#include "base/worker_pool.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::tfs {
namespace {

// The last round must find nothing to do.
constexpr int kRoundsMax = 6, kRoundsPerFile = 2;

Stamp stampOf(const struct stat& status) {
  return {status.st_ino,
          static_cast<uint64_t>(status.st_size),
          status.st_mode,
          {status.st_mtim.tv_sec, status.st_mtim.tv_nsec},
          {status.st_ctim.tv_sec, status.st_ctim.tv_nsec}};
}

bool isOnSameMdt(ino_t one, ino_t other) {
  return onSameMdt(InodeId{one}, InodeId{other});
}

[[noreturn]] void failToClone(const std::string& path, int code) {
  const std::map<int, const char*> reasons = {
      {EOPNOTSUPP, "clones need feature level 7; run `tfs upgrade`"},
      {ENOTTY, "the mount's client is too old; run `tfs client restart`"},
      {EBADF, "the source and the target must be on the same mount"},
      {EACCES, "a mount with a restricted key cannot make clones"},
      {EMLINK, "it has 4,095 clones already; delete a snapshot"},
      {EAGAIN, "a client that writes it, or one of its OSTs, does not respond; see `tfs health`"}};
  if (!reasons.contains(code)) failAt("clone", path, code);
  throw Failure(code, "cannot clone " + path + ": " + reasons.at(code));
}

// False: the source has been removed or replaced.
bool cloneFile(const Folder& from, const std::string& name, ino_t inode, const Folder& to,
               const std::string& newName, bool seal) {
  const Descriptor source(
      openat(from.fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!source && (errno == ENOENT || errno == ESTALE || errno == ELOOP)) return false;
  if (!source) failAt("read", from.pathOf(name));
  if (struct stat status{}; fstat(*source, &status) != 0 || status.st_ino != inode) return false;
  client::CloneRequest request{.seal = seal ? 1U : 0U};
  if (ioctl(*source, client::kOfferClone, &request.offer) != 0)
    failToClone(from.pathOf(name), errno);
  const Descriptor target(
      openat(to.fd(), newName.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if (!target) failAt("clone", from.pathOf(name));
  if (ioctl(*target, client::kCloneFile, &request) == 0) return true;
  if (errno != ESTALE) failToClone(from.pathOf(name), errno);
  to.remove(newName);
  return false;
}

bool copySpecial(const Folder& from, const std::string& name, const struct stat& status,
                 const Folder& to, const std::string& newName) {
  const auto attributes = readAttributes(from, name, status);
  if (S_ISLNK(status.st_mode)) {
    std::array<char, PATH_MAX + 1> text{};
    if (readlinkat(from.fd(), name.c_str(), text.data(), PATH_MAX) < 0) {
      if (errno == ENOENT || errno == ESTALE || errno == EINVAL) return false;
      failAt("read", from.pathOf(name));
    }
    if (symlinkat(text.data(), to.fd(), newName.c_str()) != 0) failAt("clone", from.pathOf(name));
  } else if (mknodat(to.fd(), newName.c_str(), status.st_mode, status.st_rdev) != 0) {
    failAt("clone", from.pathOf(name));
  }
  applyAttributes(to, newName, attributes);
  return true;
}

bool copyEntry(const Folder& from, const std::string& name, const struct stat& status,
               const Folder& to, const std::string& newName, bool seal) {
  return S_ISREG(status.st_mode) ? cloneFile(from, name, status.st_ino, to, newName, seal)
                                 : copySpecial(from, name, status, to, newName);
}

// A clone has to be created on the MDT of its source, and a file with several names only once. Such
// files are cloned into temporary directories, and linked from there. Thread-safe.
class LinkedClones {
 public:
  explicit LinkedClones(const Folder& top) : top_(top) {}

  bool link(const Folder& from, const std::string& name, const struct stat& status,
            const Folder& to, const std::string& newName) {
    const Folder& scratch = scratchFor(status.st_ino);
    const auto id = std::to_string(status.st_ino) + "-" + std::to_string(status.st_ctim.tv_sec) +
                    "-" + std::to_string(status.st_ctim.tv_nsec);
    const std::lock_guard lock(byInode_.at(status.st_ino % byInode_.size()));
    if (!scratch.find(id) && !copyEntry(from, name, status, scratch, id, false)) return false;
    if (linkat(scratch.fd(), id.c_str(), to.fd(), newName.c_str(), 0) != 0)
      failAt("clone", from.pathOf(name));
    return true;
  }

  void finish() {
    for (const auto& [mdt, scratch] : scratches_) top_.remove(prefix_ + std::to_string(mdt));
  }

 private:
  const Folder& scratchFor(ino_t inode) {
    const uint16_t mdt = InodeId{inode}.birthMdt();
    const std::lock_guard lock(mutex_);
    if (!scratches_.contains(mdt))
      scratches_.emplace(mdt, top_.makePrivate(prefix_ + std::to_string(mdt), inode));
    return scratches_.at(mdt);
  }

  const Folder& top_;
  const std::string prefix_ = temporaryName(".links-") + "-";
  std::mutex mutex_;
  std::map<uint16_t, Folder> scratches_;
  std::array<std::mutex, 64> byInode_;
};

class TreeClone {
 public:
  TreeClone(const Folder& source, const Folder& target, const CloneOptions& options)
      : source_(source), target_(target), options_(options), links_(target) {}

  CloneTotals run() {
    root_.isCopied = true;
    for (int round = 0; round < (options_.perFile ? kRoundsPerFile : kRoundsMax); ++round) {
      changed_.reset();
      auto top = std::make_shared<Place>(Place{source_.open("."), &root_, nullptr, "."});
      top->target.emplace(target_.open("."));
      syncFolder(top, "");
      queue_.wait();
      if (!changed_) break;
    }
    totals_.isConsistent = !changed_;
    if (changed_ && !options_.perFile)
      throw Failure(EBUSY, joinPath(source_.path(), *changed_) +
                               " keeps changing; try again later, or use --per-file");
    links_.finish();
    finishFolder(target_, root_, "");
    return totals_;
  }

 private:
  struct Node {
    Stamp stamp;  // from before it was copied
    bool isCopied = false, isSealed = false;
    std::unique_ptr<EntryAttributes> attributes;  // of a directory
    std::map<std::string, Node> children;
  };
  // A directory of the source, and its copy once that is needed.
  struct Place {
    Folder source;
    Node* node;
    std::shared_ptr<Place> parent;
    std::string name;
    std::optional<Folder> target = {};
  };
  using PlacePtr = std::shared_ptr<Place>;

  static const Folder& targetOf(Place& place) {
    if (!place.target) {
      const Folder& above = targetOf(*place.parent);
      place.target.emplace(std::exchange(place.node->isCopied, true)
                               ? above.open(place.name)
                               : above.makePrivate(place.name, place.node->stamp.inode));
    }
    return *place.target;
  }

  void drop(Place& place, const std::string& name, const std::string& path) {
    const auto found = place.node->children.find(name);
    if (found == place.node->children.end()) return;
    if (found->second.isCopied) targetOf(place).remove(name);
    place.node->children.erase(found);
    changed_ = path;
  }

  void syncFolder(const PlacePtr& place, const std::string& path, bool isWanted = true) {
    Node& node = *place->node;
    const auto status = place->source.find(".");
    if (status && stampOf(*status) != node.stamp) {
      node.stamp = stampOf(*status);
      node.attributes =
          std::make_unique<EntryAttributes>(readAttributes(place->source, ".", *status));
      changed_ = path;
    }
    if (!node.attributes) {
      changed_ = path;  // it has just been removed
      return;
    }
    if (isWanted && !node.isCopied) targetOf(*place);
    const auto names = place->source.list();
    std::vector<std::string> gone;
    for (const auto& [name, child] : node.children)
      if (!std::ranges::binary_search(names, name)) gone.push_back(name);
    for (const auto& name : gone) drop(*place, name, joinPath(path, name));
    for (const auto& name : names) syncEntry(place, name, joinPath(path, name));
  }

  void syncEntry(const PlacePtr& place, const std::string& name, const std::string& path) {
    using enum CloneOptions::Choice;
    progress_.look();
    const auto choice = options_.choose ? options_.choose(path) : kTake;
    const auto status = choice == kSkip ? std::nullopt : place->source.find(name);
    if (status && status->st_dev != targetStatus_.st_dev)
      throw Failure(EXDEV,
                    place->source.pathOf(name) + " is another mount, which cannot be cloned");
    const bool isFolder = status && S_ISDIR(status->st_mode);
    if (!status || status->st_ino == options_.skippedInode || (!isFolder && choice != kTake))
      return drop(*place, name, path);
    auto& children = place->node->children;
    if (const auto known = children.find(name); known != children.end()) {
      const Node& old = known->second;
      if (!isFolder && old.isCopied && old.stamp == stampOf(*status)) return;
      if (!isFolder || old.stamp.inode != status->st_ino) drop(*place, name, path);
    }
    if (isFolder) {
      auto opened = place->source.tryOpen(name);
      if (!opened) return changed_ = path, drop(*place, name, path);
      const auto below =
          std::make_shared<Place>(Place{*std::move(opened), &children[name], place, name});
      return syncFolder(below, path, choice == kTake);
    }
    Node& node = children[name];
    node.stamp = stampOf(*status);
    changed_ = path;
    const Folder& to = targetOf(*place);
    const ino_t home = place->parent ? place->node->stamp.inode : targetStatus_.st_ino;
    const bool isDirect = status->st_nlink == 1 && isOnSameMdt(status->st_ino, home);
    node.isSealed = options_.seal && isDirect && S_ISREG(status->st_mode);
    queue_.add(place.get(), [this, place, name, status = *status, isDirect, &node, &to] {
      node.isCopied = isDirect ? copyEntry(place->source, name, status, to, name, node.isSealed)
                               : links_.link(place->source, name, status, to, name);
    });
  }

  // A directory is opened to others only after all that is below it.
  void finishFolder(const Folder& folder, const Node& node, const std::string& path) {
    for (const auto& [name, child] : node.children) {
      if (!child.isCopied) continue;
      if (child.attributes) {
        finishFolder(folder.open(name), child, joinPath(path, name));
        continue;
      }
      ++totals_.files;
      totals_.bytes += child.stamp.sizeBytes;
      if (options_.visit) options_.visit(joinPath(path, name), folder, name, child.stamp);
      if (options_.seal && !child.isSealed) folder.mark(name, kSealed);
    }
    applyAttributes(folder, ".", *node.attributes);
    if (options_.visit) options_.visit(path, folder, ".", node.stamp);
    if (options_.seal && !path.empty()) folder.mark(".", kSealed);
  }

  const Folder& source_;
  const Folder& target_;
  const struct stat targetStatus_ = target_.stat();
  const CloneOptions& options_;
  Node root_;
  LinkedClones links_;
  std::optional<std::string> changed_;  // a path that this round had to copy or remove
  CloneTotals totals_;
  Progress progress_{"entries"};
  WorkerPool queue_ = WorkerPool::forChanges();  // last: its tasks use the rest
};

}  // namespace

CloneTotals cloneTree(const Folder& source, const Folder& target, const CloneOptions& options) {
  return TreeClone(source, target, options).run();
}

CloneTotals cloneEntry(const Folder& from, const std::string& name, const Folder& to,
                       const std::string& newName, bool perFile) {
  const auto status = from.stat(name);
  if (status.st_dev != to.stat().st_dev) failToClone(from.pathOf(name), EBADF);
  if (S_ISDIR(status.st_mode)) {
    return cloneTree(from.open(name), to.makePrivate(newName, status.st_ino),
                     {.perFile = perFile, .skippedInode = to.stat().st_ino});
  }
  LinkedClones links(to);
  const bool isCopied = links.link(from, name, status, to, newName);
  links.finish();
  if (!isCopied) failAt("clone", from.pathOf(name), ESTALE);
  return {.files = 1, .bytes = static_cast<uint64_t>(status.st_size), .isConsistent = true};
}

}  // namespace trainfs::tfs
