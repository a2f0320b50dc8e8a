#include "snapshot/tree_clone.h"

#include <fcntl.h>

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <tuple>
#include <utility>

#include "base/worker_pool.h"
#include "snapshot/mds_walk.h"
#include "snapshot/tree_remove.h"
#include "trainfs/protocol/changes.h"
#include "tree/bucket_tasks.h"
#include "tree/file_origin.h"

namespace trainfs::tfs {
namespace {

// The last round must find nothing to do.
constexpr int kRoundsMax = 6, kRoundsPerFile = 2;

// Equal stamps mean that the inode has not changed.
struct Stamp {
  uint64_t inode = 0, sizeBytes = 0;
  uint32_t mode = 0;
  std::pair<int64_t, int64_t> mtime, ctime;
  friend bool operator==(const Stamp&, const Stamp&) = default;
};

Stamp stampOf(const struct stat& status) {
  return {status.st_ino,
          static_cast<uint64_t>(status.st_size),
          status.st_mode,
          {status.st_mtim.tv_sec, status.st_mtim.tv_nsec},
          {status.st_ctim.tv_sec, status.st_ctim.tv_nsec}};
}

// Returns TreeReleased, as the MDS does for the files that it clones itself. Call it before the
// clone, while the mount still has the source in its cache.
uint8_t releasedStateOf(const Folder& in, const std::string& name, const struct stat& status) {
  if (!S_ISREG(status.st_mode) || status.st_size == 0 || !isReleasedFile(in.procPath(name)))
    return 0;
  const Descriptor file(
      openat(in.fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  const auto origin = askOrigin(*file);
  const bool isVersioned = origin && !origin->object.version.empty();
  return kHasReleasedFiles | (isVersioned ? 0 : kHasUnversionedFiles);
}

class TreeClone {
 public:
  TreeClone(const Folder& source, const Folder& target, const CloneOptions& options)
      : source_(source), target_(target), options_(options) {}

  CloneTotals run() {
    root_.isCopied = true;
    for (; round_ < (options_.perFile ? kRoundsPerFile : kRoundsMax); ++round_) {
      changed_.reset();
      auto top = std::make_shared<Place>(Place{source_.open("."), &root_, nullptr, "."});
      top->target.emplace(target_.open("."));
      syncFolder(top, "");
      queue_.wait();
      if (!changed_) break;
    }
    totals_.isConsistent = !changed_;
    totals_.released = released_;
    if (changed_ && !options_.perFile)
      throw Failure(EBUSY, joinPath(source_.path(), *changed_) +
                               " keeps changing; try again later, or use --per-file");
    ownLinks_.finish();
    for (const uint16_t mdt : mdts_) revokeWriteGrants(target_, mdt);
    finishFolder(target_, root_, "");
    return totals_;
  }

 private:
  struct Node {
    Stamp stamp;  // from before it was copied
    bool isCopied = false, isSealed = false;
    std::unique_ptr<EntryAttributes> attributes;  // of a directory
    // Set if the MDS copies what is below the directory. `children` then has only the entries that
    // it has skipped, by their paths.
    std::optional<TreeTotals> atMds;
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
    if (found->second.isCopied) discardTree(targetOf(place), name);
    place.node->children.erase(found);
    changed_ = path;
  }

  void syncFolder(const PlacePtr& place, const std::string& path) {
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
    if (!node.isCopied) targetOf(*place);
    if (syncAtMds(place, path)) return;
    const auto names = place->source.list();
    std::vector<std::string> gone;
    for (const auto& [name, child] : node.children)
      if (!std::ranges::binary_search(names, name)) gone.push_back(name);
    for (const auto& name : gone) drop(*place, name, joinPath(path, name));
    for (const auto& name : names) syncEntry(place, name, joinPath(path, name));
  }

  // The MDS and a queued task must not both clone a file with several names.
  const Folder* scratchForMds(ino_t near) {
    const Folder* scratch = links_.findScratch(near);
    if (scratch != nullptr) queue_.wait();
    return scratch;
  }

  // False: it has to be done entry by entry.
  bool syncAtMds(const PlacePtr& place, const std::string& path) {
    Node& node = *place->node;
    if (!node.atMds && !node.children.empty()) return false;
    auto former = std::exchange(node.children, {});
    // If the second round changes nothing, the first has synced all. Otherwise a third follows.
    const bool syncs = round_ != 1 || options_.perFile;
    const auto walked = walkAtMds(
        {.work = TreeWork::kCopy,
         .options =
             static_cast<uint8_t>((options_.seal ? kSealsFiles : 0) | (syncs ? kSyncsFiles : 0)),
         .source = &place->source,
         .target = targetOf(*place),
         .links = [&] { return scratchForMds(node.stamp.inode); },
         .passedOver = options_.skippedInode,
         .onSkipped = [&](const std::string& below) { syncSkipped(place, path, below, former); },
         .progress = &progress_});
    if (walked.end == MdsWalkResult::End::kDeclined) {
      if (!node.atMds) return false;
      throw Failure(EBUSY, place->source.path() + " has changed its stripes or its permissions");
    }
    if (walked.end == MdsWalkResult::End::kGone || !node.atMds || walked.totals.changes != 0 ||
        walked.totals.digest != node.atMds->digest)
      changed_ = path;
    node.atMds = walked.totals;
    released_ |= walked.released;
    mdts_.insert(InodeId{node.stamp.inode}.birthMdt());
    return true;
  }

  // `former` has what the MDS skipped in the round before.
  void syncSkipped(const PlacePtr& top, const std::string& topPath, const std::string& below,
                   std::map<std::string, Node>& former) {
    if (top->node == &root_ && ownLinks_.isScratch(below)) return;
    auto from = findBelow(top->source, below);
    auto to = findBelow(targetOf(*top), below);
    if (!from || !to) {
      changed_ = joinPath(topPath, below);
      return;
    }
    const std::string name = to->name;
    // The MDS restores the mode when it leaves the directory.
    if (const mode_t mode = to->directory.stat().st_mode; geteuid() != 0 && (mode & S_IWUSR) == 0)
      fchmod(to->directory.fd(), S_IRWXU);
    Node parent{.stamp = stampOf(from->directory.stat()), .isCopied = true};
    auto known = top->node->children.extract(below);
    if (!known) known = former.extract(below);
    if (known && known.mapped().isCopied && to->directory.find(name))
      parent.children[name] = std::move(known.mapped());
    else
      discardTree(to->directory, name);
    const auto place = std::make_shared<Place>(
        Place{std::move(from->directory), &parent, top, "", std::move(to->directory)});
    try {
      syncEntry(place, name, joinPath(topPath, below));
    } catch (const Failure&) {
      queue_.wait();  // its tasks use `parent`
      throw;
    }
    queue_.wait();
    if (auto synced = parent.children.extract(name))
      top->node->children[below] = std::move(synced.mapped());
  }

  void syncEntry(const PlacePtr& place, const std::string& name, const std::string& path) {
    progress_.look();
    const auto status = place->source.find(name);
    if (status && status->st_dev != targetStatus_.st_dev)
      throw Failure(EXDEV,
                    place->source.pathOf(name) + " is another mount, which cannot be cloned");
    const bool isFolder = status && S_ISDIR(status->st_mode);
    if (!status || status->st_ino == options_.skippedInode) return drop(*place, name, path);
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
      return syncFolder(below, path);
    }
    Node& node = children[name];
    node.stamp = stampOf(*status);
    changed_ = path;
    mdts_.insert(InodeId{status->st_ino}.birthMdt());
    const Folder& to = targetOf(*place);
    const ino_t home = place->parent ? place->node->stamp.inode : targetStatus_.st_ino;
    const bool isDirect = status->st_nlink == 1 && isOnSameMdt(status->st_ino, home);
    node.isSealed = options_.seal && isDirect && S_ISREG(status->st_mode);
    queue_.add(place.get(), [this, place, name, status = *status, isDirect, &node, &to] {
      const uint8_t released = releasedStateOf(place->source, name, status);
      node.isCopied = isDirect ? copyEntry(place->source, name, status, to, name, node.isSealed)
                               : links_.link(place->source, name, status, to, name);
      if (node.isCopied) released_ |= released;
    });
  }

  // A directory is opened to others only after all that is below it.
  void finishFolder(const Folder& folder, const Node& node, const std::string& path) {
    for (const auto& [below, child] : node.children) {
      if (!child.isCopied) continue;
      const auto entry = node.atMds ? findBelow(folder, below) : std::nullopt;
      finishEntry(entry ? entry->directory : folder, entry ? entry->name : below, child,
                  joinPath(path, below));
    }
    if (node.atMds) {
      totals_.files += node.atMds->files;
      totals_.bytes += node.atMds->bytes;
      if (options_.seal) sealAtMds(folder);
    }
    if (path.empty() && options_.seal) {
      options_.beforeLastSeal();
      if (sealTopAtMds()) return;
    }
    applyAttributes(folder, ".", *node.attributes);
    if (options_.seal) folder.mark(".", kSealed);
  }

  void finishEntry(const Folder& in, const std::string& name, const Node& node,
                   const std::string& path) {
    if (node.attributes) return finishFolder(in.open(name), node, path);
    ++totals_.files;
    totals_.bytes += node.stamp.sizeBytes;
    if (options_.seal && !node.isSealed) in.mark(name, kSealed);
  }

  void sealAtMds(const Folder& folder) {
    const auto onSkipped = [&](const std::string& below) {
      const auto entry = findBelow(folder, below);
      if (!entry) return;
      // With `perFile`, the last round can leave a directory behind whose source it has missed.
      const bool mayList =
          faccessat(entry->directory.fd(), entry->name.c_str(), R_OK, AT_EACCESS) == 0;
      const auto left = mayList ? entry->directory.tryOpen(entry->name) : std::nullopt;
      if (left && !left->isImmutable()) sealAtMds(*left);
      entry->directory.mark(entry->name, kSealed);
    };
    const auto walked = walkAtMds({.work = TreeWork::kSeal,
                                   .target = folder,
                                   .onSkipped = onSkipped,
                                   .progress = &progress_});
    if (walked.end != MdsWalkResult::End::kComplete) failAt("seal", folder.path(), ESTALE);
  }

  // The MDS takes the attributes that the source has now, so they must be the ones of the instant.
  bool sealTopAtMds() const {
    const auto fieldsOf = [](const EntryAttributes& of) {
      return std::tie(of.status.st_mode, of.status.st_uid, of.status.st_gid, of.xattrs, of.layout);
    };
    const auto present = readAttributes(source_, ".", source_.stat());
    const auto& [seconds, nanoseconds] = root_.stamp.mtime;
    return fieldsOf(present) == fieldsOf(*root_.attributes) &&
           walkAtMds({.work = TreeWork::kSealTop,
                      .source = &source_,
                      .target = target_,
                      .mtime = {seconds, static_cast<uint32_t>(nanoseconds)}})
                   .end == MdsWalkResult::End::kComplete;
  }

  const Folder& source_;
  const Folder& target_;
  const struct stat targetStatus_ = target_.stat();
  const CloneOptions& options_;
  Node root_;
  int round_ = 0;
  LinkedClones ownLinks_{target_};
  LinkedClones& links_ = options_.links != nullptr ? *options_.links : ownLinks_;
  std::set<uint16_t> mdts_;             // that have files of the source
  std::optional<std::string> changed_;  // a path that this round had to copy or remove
  CloneTotals totals_;
  std::atomic<uint8_t> released_ = 0;
  Progress progress_{"entries"};
  WorkerPool queue_ = WorkerPool::forChanges();  // last: its tasks use the rest
};

}  // namespace

void reportReleasedFiles(const CloneTotals& totals, const Warn& note, const Warn& warn) {
  if ((totals.released & kHasReleasedFiles) != 0)
    note("it has released files, which depend on their bucket");
  if ((totals.released & kHasUnversionedFiles) != 0)
    warn(
        "some released files have no version ID, and are lost if their objects in the bucket are "
        "overwritten or deleted; see tfs-clone(1)");
}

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
  const uint8_t released = releasedStateOf(from, name, status);
  LinkedClones links(to);
  const bool isCopied = links.link(from, name, status, to, newName);
  links.finish();
  revokeWriteGrants(to, InodeId{status.st_ino}.birthMdt());
  if (!isCopied) failAt("clone", from.pathOf(name), ESTALE);
  return {.files = 1,
          .bytes = static_cast<uint64_t>(status.st_size),
          .isConsistent = true,
          .released = released};
}

}  // namespace trainfs::tfs
