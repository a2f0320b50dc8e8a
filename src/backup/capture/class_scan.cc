#include "backup/capture/class_scan.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "tree/directory_reader.h"

namespace trainfs::tfs {
namespace {

using backup::LinkRole;
using backup::MemberKind;

// How often a run looks for an inode that keeps moving.
constexpr int kChaseAttemptsMax = 100;
constexpr std::chrono::milliseconds kChasePauseStep{4};  // 20 s in all
// A file's directories stay open while it is cloned.
constexpr size_t kLinkedDirectoriesMax = 4096;

std::string unknownNameOf(uint64_t inode) {
  return ".tfs-unknown-" + std::to_string(inode);
}

}  // namespace

ClassScan::ClassScan(const Parts& parts)
    : feed_(parts.feed),
      hints_(parts.hints),
      tree_(parts.tree),
      rules_(parts.rules),
      image_(parts.image) {}

void ClassScan::takeAll() {
  readChanges();
  hints_.forgetMovesInRun();
  walk(tree_.top());
  followMoves();
  if (feed_.hasLostRecordsOfRun())
    image_.addUnknown(*tree_.top(),
                      "an MDT dropped its changelog during the run, so renamed files may be "
                      "missing; raise --changelog-max of trainfs-mds");
}

bool ClassScan::takeChanges(const backup::ClassState& last, bool mayBeDelta) {
  isDelta_ = true;
  stopsAtFirstChange_ = !mayBeDelta;
  readChanges();
  needsWalk_ = feed_.hasLostEarlierRecords();
  const auto& earlier = hints_.earlier();
  dropped_ = earlier.removed;
  for (const auto& path : last.substitutes) image_.addRemoved(path);
  for (const auto& [directory, names] : earlier.names) visitChangedNames(directory, names);
  for (const uint64_t inode : earlier.moved) visitInode({inode, true});
  for (const uint64_t inode : last.retries) visitInode({inode, true});
  for (const uint64_t inode : earlier.changed) visitInode({inode});
  for (const InodeId inode : feed_.writers()) visitInode({inode.value});
  followMoves();
  // The next run has to remove their former names.
  std::erase_if(dropped_, [&](uint64_t inode) { return hints_.hasMovedInRun(inode); });
  return !isOver() && !feed_.hasLostRecordsOfRun();
}

void ClassScan::readChanges() {
  feed_.read([&](const Change& change, bool isOfRun) { hints_.add(change, isOfRun); });
  tree_.forgetFormerPaths();
}

void ClassScan::look() {
  progress_.look();
  if (feed_.isReadDue()) readChanges();
}

// A walk misses an entry only if that moves, which leaves a record. Each inode that is older than
// the run is followed once, so this ends however long the renaming goes on.
void ClassScan::followMoves() {
  while (!isOver()) {
    settle();
    readChanges();
    const auto moved = hints_.takeMovedInRun();
    if (moved.empty()) break;
    for (const uint64_t inode : moved) visitInode({inode, true});
  }
  tree_.requireUnmoved();
}

void ClassScan::settle() {
  std::map<uint64_t, int> attempts;
  for (int round = 0; !isOver(); ++round) {
    for (; !linked_.empty(); linked_.pop_front()) visitPath(linked_.front(), true);
    for (auto& lost : image_.settle()) again_.push_back({lost.inode, false, std::move(lost.path)});
    if (again_.empty()) return;
    // After a rename across MDTs, an inode has its old name until its own MDT has committed.
    std::this_thread::sleep_for(kChasePauseStep * std::min(round, kChaseAttemptsMax));
    for (const auto& hint : std::exchange(again_, {})) {
      if (++attempts[hint.inode] <= kChaseAttemptsMax)
        visitInode(hint);
      else
        image_.addMissing(*tree_.top(), unknownNameOf(hint.inode), hint.inode,
                          hint.path + " keeps being renamed");
    }
  }
}

void ClassScan::walk(const LiveDirectoryPtr& directory) {
  DirectoryReader reader(directory->folder.fd(), ".");
  for (const dirent* entry = nullptr; !isOver() && (entry = reader.next()) != nullptr;)
    visitName(directory, entry->d_name, entry->d_ino,
              entry->d_type == DT_DIR || entry->d_type == DT_UNKNOWN, true);
  if (const int error = reader.error(); error != 0 && error != ENOENT && error != ESTALE)
    image_.addUnknown(*directory, std::string("cannot list the directory: ") + strerror(error));
}

// A file of another class costs no request.
void ClassScan::visitName(const LiveDirectoryPtr& in, const std::string& name, uint64_t inode,
                          bool mayBeDirectory, bool walks) {
  look();
  const auto path = joinPath(in->path, name);
  if (!mayBeDirectory &&
      (image_.hasFile(inode) || (!rules_.isMember(inode) && !belongs(*in, name, inode))))
    return;
  if (rules_.isExcluded(path)) {
    if (rules_.isMember(inode)) visitInode({inode});
    return;
  }
  LiveDirectoryPtr below;
  std::optional<struct stat> status;
  try {
    if (SourceTree::isHidden(*in, name)) return;
    requireShortPath(path);
    status = in->folder.find(name);
    if (status && S_ISDIR(status->st_mode)) below = tree_.open(in, name);
  } catch (const Failure& error) {
    return image_.addMissing(*in, name, inode, error.what());
  }
  if (below) return visitDirectory(below, walks);
  if (!status || S_ISDIR(status->st_mode)) return;
  if (status->st_nlink > 1)
    visitInode({status->st_ino, false, path});
  else
    visitFile({{in, name, *status}});
}

void ClassScan::visitPath(const std::string& path, bool walks) {
  std::optional<LiveEntry> entry;
  try {
    entry = tree_.find(path);
  } catch (const Failure& error) {
    return image_.addUnknown(*tree_.top(), error.what());
  }
  if (entry)
    visitName(entry->in, entry->name, entry->status.st_ino, S_ISDIR(entry->status.st_mode), walks);
}

// What is below a new directory has records of its own, and a moved one is walked by its inode.
void ClassScan::visitChangedNames(uint64_t directory, const std::map<std::string, bool>& names) {
  std::optional<std::vector<std::string>> paths;
  try {
    if (!isOver()) paths = tree_.pathsOf(directory);
  } catch (const Failure&) {
    needsWalk_ = true;  // a later run would not know which names to remove
  }
  if (!paths || paths->empty()) return;
  LiveDirectoryPtr in;
  for (const auto& [name, wasInBackup] : names) {
    const auto path = joinPath(paths->front(), name);
    if (!wasInBackup && !rules_.wants(path)) continue;
    if (wasInBackup) image_.addRemoved(path);
    std::optional<struct stat> status;
    try {
      if (!in) in = tree_.open(paths->front());
      if (!in || isOver() || SourceTree::isHidden(*in, name)) continue;
      status = in->folder.find(name);
    } catch (const Failure&) {
      needsWalk_ = true;  // which lists what is missing
      return;
    }
    // The change is in its mtime.
    if (!rules_.isExcluded(in->path) && (wasInBackup || status || rules_.wants(in->path)))
      image_.addDirectory(*in);
    // The last run can have saved a directory's entries before it saw the record of its creation.
    if (status) visitName(in, name, status->st_ino, S_ISDIR(status->st_mode), wasInBackup);
  }
}

void ClassScan::visitInode(const Hint& hint) {
  if (isOver() || image_.hasFile(hint.inode)) return;
  look();
  std::optional<std::vector<std::string>> paths;
  try {
    paths = tree_.pathsOf(hint.inode);
  } catch (const Failure& error) {
    // The directory may have left the source, and a walk does not need its names.
    if (isDelta_ && rules_.memberKind(hint.inode) == MemberKind::kDirectory) needsWalk_ = true;
    return image_.addMissing(*tree_.top(), unknownNameOf(hint.inode), hint.inode,
                             (hint.path.empty() ? "" : hint.path + ": ") + error.message);
  }
  if (paths) return visitPaths(hint, *std::move(paths));
  if (!hint.path.empty() && gone_.insert(hint.inode).second) visitPath(hint.path, false);
}

// Nothing: the inode has moved and is looked for again, or it is recorded as missing.
std::optional<std::vector<LiveEntry>> ClassScan::openNames(const Hint& hint,
                                                           const std::vector<std::string>& paths,
                                                           LiveDirectoryPtr& directory) {
  std::vector<LiveEntry> names;
  std::map<std::string, LiveDirectoryPtr> parents;
  for (const auto& path : paths) {
    const auto [above, name] = splitLastName(path);
    auto& in = parents[above];
    try {
      if (!in) in = tree_.open(above);
      requireShortPath(path);
      if (parents.size() > kLinkedDirectoriesMax)
        throw Failure(EMLINK, "it has hard links in more than 4,096 directories");
      auto status = in ? in->folder.find(name) : std::nullopt;
      if (status && S_ISDIR(status->st_mode)) {
        directory = tree_.open(in, name);
        status = directory ? std::optional(directory->status) : std::nullopt;
      }
      if (!status || status->st_ino != hint.inode) {
        again_.push_back({hint.inode, hint.walks, path});
        return std::nullopt;
      }
      names.push_back({in, name, *status});
    } catch (const Failure& error) {
      image_.addMissing(in ? *in : *tree_.top(), in ? name : unknownNameOf(hint.inode), hint.inode,
                        error.what());
      return std::nullopt;
    }
  }
  return names;
}

void ClassScan::visitPaths(const Hint& hint, std::vector<std::string> paths) {
  std::erase_if(paths, [&](const auto& path) { return rules_.isExcluded(path); });
  const bool mayHaveMoved = hint.walks || !hint.path.empty();
  if (!mayHaveMoved && !rules_.isMember(hint.inode) &&
      std::ranges::none_of(paths, [&](const auto& path) { return rules_.wants(path); }))
    return;
  if (!paths.empty() && paths.front().empty()) return visitDirectory(tree_.top(), hint.walks);
  LiveDirectoryPtr directory;
  auto names = openNames(hint, paths, directory);
  if (!names) return;
  if (directory) return visitDirectory(directory, hint.walks);
  if (!names->empty()) return visitFile(*std::move(names));
  // It has left the source. Only a walk can tell how many files a directory has taken along.
  if (isDelta_ && rules_.memberKind(hint.inode) == MemberKind::kDirectory) needsWalk_ = true;
  drop(hint.inode, "");
}

void ClassScan::visitDirectory(const LiveDirectoryPtr& directory, bool walks) {
  if (rules_.wants(directory->path) ||
      (isDelta_ && !walks && rules_.isMember(directory->status.st_ino)))
    image_.addDirectory(*directory);
  if (walks) walk(directory);
}

void ClassScan::visitFile(std::vector<LiveEntry> names) {
  const uint64_t inode = names.front().status.st_ino;
  if (image_.hasFile(inode)) return;
  if (std::ranges::any_of(names, [&](const auto& each) { return rules_.wants(each.path()); })) {
    rules_.noteAtHome(inode);
  } else if (std::ranges::none_of(
                 names, [&](const auto& each) { return belongs(*each.in, each.name, inode); })) {
    for (const auto& each : names) drop(inode, each.path());
    return;
  }
  if (S_ISLNK(names.front().status.st_mode))
    for (const auto& each : names) followLink(each);
  image_.addFile(std::move(names), hints_.isMadeInRun(inode));
}

bool ClassScan::belongs(const LiveDirectory& in, const std::string& name, uint64_t inode) {
  const auto path = joinPath(in.path, name);
  return rules_.wants(path) ||
         rules_.keepsAsGuest(inode, path, tree_.formerPathsOf(in, name, inode));
}

void ClassScan::drop(uint64_t inode, const std::string& path) {
  if (!isDelta_ || !rules_.isMember(inode)) return;
  dropped_.insert(inode);
  if (!path.empty()) image_.addRemoved(path);
}

void ClassScan::followLink(const LiveEntry& link) {
  if (rules_.isOnlyOnTheWay(link.path())) {
    // Only a walk finds the links that lead through it.
    needsWalk_ |= isDelta_ && (linked_.empty() || linked_.front() != link.path());
    return;
  }
  try {
    const auto way = tree_.wayOf(link);
    for (const auto& path : way.through)
      if (rules_.addLinked(path, LinkRole::kOnTheWay, false)) linked_.push_back(path);
    if (way.target.empty() || isBelow("/" + link.path(), "/" + way.target)) return;
    const auto target = tree_.find(way.target);
    const bool isDirectory = target && S_ISDIR(target->status.st_mode);
    if (rules_.addLinked(way.target, LinkRole::kTarget, isDirectory)) linked_.push_back(way.target);
  } catch (const Failure& error) {
    // Any user can make a link that leads nowhere, or into another mount.
    if (error.code != EXDEV && error.code != ENAMETOOLONG)
      image_.addUnknownTarget(link, "cannot follow " + link.path() + ": " + error.message);
  }
}

}  // namespace trainfs::tfs
