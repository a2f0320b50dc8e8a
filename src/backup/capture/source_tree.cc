#include "backup/capture/source_tree.h"

#include <algorithm>
#include <array>
#include <climits>
#include <deque>
#include <filesystem>
#include <thread>
#include <utility>

#include "admin/cluster/mount_attributes.h"
#include "backup/backup_source.h"
#include "backup/plan/stored_entries.h"
#include "snapshot/mds_walk.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kFormerPathsMax = 64, kKnownDirectoriesMax = 65'536;
constexpr size_t kSymlinksInPathMax = 40, kBackupPathBytesMax = 3500;
constexpr int kNameRetriesMax = 8;

// Empty: it is no symlink.
std::string liveLinkText(const Folder& in, const std::string& name) {
  std::array<char, PATH_MAX + 1> text{};
  if (readlinkat(in.fd(), name.c_str(), text.data(), PATH_MAX) >= 0) return text.data();
  if (const int error = errno; error != EINVAL && error != ENOENT && error != ESTALE)
    failAt("read", in.pathOf(name), error);
  return "";
}

}  // namespace

std::pair<std::string, std::string> splitLastName(const std::string& path) {
  const size_t slash = path.rfind('/');
  if (slash == std::string::npos) return {"", path};
  return {path.substr(0, slash), path.substr(slash + 1)};
}

void requireShortPath(const std::string& path) {
  if (path.size() > kBackupPathBytesMax)
    throw Failure(ENAMETOOLONG, "the path is longer than 3,500 bytes; shorten or exclude it");
}

SourceTree::SourceTree(const std::string& source, const Mount& mount, const ChangeHints& hints)
    : source_(source),
      point_(mount.point),
      hints_(hints),
      isWholeFileSystem_(Folder(point_).stat().st_ino == kRootInode.value) {
  Folder folder(source);
  const auto status = folder.stat();
  top_ = std::make_shared<LiveDirectory>(LiveDirectory{std::move(folder), status});
  prefix_ = pathInMount();
}

std::string SourceTree::pathInMount() const {
  const auto names = readNames(point_, InodeId{top_->status.st_ino});
  if (!names || names->empty())
    failAt("find the path of", source_, names ? ENOENT : names.errnoOrZero());
  const auto& path = names->front().path;
  return path.ends_with('/') ? path : path + "/";
}

void SourceTree::requireUnmoved() const {
  if (pathInMount() != prefix_) throw Failure(EBUSY, source_ + " was renamed during the backup");
}

bool SourceTree::isHidden(const LiveDirectory& in, const std::string& name) {
  return name.starts_with(kRestoreStagingPrefix) ||
         (name == kSnapshotsName && in.folder.hasSnapshots());
}

bool SourceTree::isHidden(const std::string& path) const {
  std::string above;
  for (const auto& name : backup::namesInPath(path)) {
    if (name.starts_with(kRestoreStagingPrefix)) return true;
    if (name == kSnapshotsName)
      if (const auto entry = findBelow(top_->folder, joinPath(above, name)))
        if (entry->directory.hasSnapshots()) return true;
    above = joinPath(above, name);
  }
  return false;
}

LiveDirectoryPtr SourceTree::open(const LiveDirectoryPtr& in, const std::string& name) {
  requireShortPath(joinPath(in->path, name));
  auto folder = isHidden(*in, name) ? std::nullopt : in->folder.tryOpen(name);
  const auto status = folder ? folder->find(".") : std::nullopt;
  if (!status) return nullptr;
  if (status->st_dev != top_->status.st_dev)
    throw Failure(EXDEV, folder->path() + " is another mount, which cannot be cloned");
  return std::make_shared<LiveDirectory>(LiveDirectory{*std::move(folder), *status, in, name,
                                                       joinPath(in->path, name),
                                                       formerPathsOf(*in, name, status->st_ino)});
}

LiveDirectoryPtr SourceTree::open(const std::string& path) {
  auto directory = top_;
  for (const auto& name : backup::namesInPath(path))
    if (directory = open(directory, name); !directory) break;
  return directory;
}

std::optional<LiveEntry> SourceTree::find(const std::string& path) {
  auto [above, name] = splitLastName(path);
  auto in = open(above);
  const auto status = in && !isHidden(*in, name) ? in->folder.find(name) : std::nullopt;
  if (!status) return std::nullopt;
  return LiveEntry{std::move(in), std::move(name), *status};
}

std::optional<std::vector<std::string>> SourceTree::pathsOf(uint64_t inode) const {
  auto names = readNames(point_, InodeId{inode});
  // The MDS omits a name whose path crosses MDTs and changes while it is being resolved.
  for (int retries = 0; names && names->empty() && retries < kNameRetriesMax; ++retries) {
    std::this_thread::sleep_for(std::chrono::milliseconds(isWholeFileSystem_ ? 1 << retries : 0));
    names = readNames(point_, InodeId{inode});
  }
  const int error = names.errnoOrZero();
  if (error == ESTALE || error == ENOENT) return std::nullopt;
  if (error != 0) failAt("find the names of the inode", std::to_string(inode), error);
  std::vector<std::string> paths;
  for (const auto& found : *names) {
    if (found.path.empty()) continue;  // too long: a directory above it counts as missing
    if (found.path == prefix_ || found.path + "/" == prefix_)
      paths.emplace_back();
    else if (found.path.starts_with(prefix_) && !isHidden(found.path.substr(prefix_.size())))
      paths.push_back(found.path.substr(prefix_.size()));
  }
  return paths;
}

FormerPaths SourceTree::formerPathsOf(const LiveDirectory& in, const std::string& name,
                                      uint64_t inode) {
  FormerPaths former{.movedSeconds = in.former.movedSeconds};
  const auto add = [&](const FormerPaths& directory, const std::string& last) {
    former.isIncomplete |= directory.isIncomplete;
    for (const auto& path : directory.paths)
      if (former.paths.size() < kFormerPathsMax) former.paths.insert(joinPath(path, last));
  };
  if (const auto* move = hints_.moveOf(inode)) {
    former.movedSeconds = std::max(former.movedSeconds, move->seconds);
    for (const auto& [directory, last] : move->formerNames) add(everyPathOf(directory), last);
  }
  add(in.former, name);
  return former;
}

// Two directories can each have been below the other. The entry is made first, to end that cycle.
FormerPaths SourceTree::everyPathOf(uint64_t directory) {
  if (everyPath_.size() >= kKnownDirectoriesMax) everyPath_.clear();
  if (const auto [known, isNew] = everyPath_.try_emplace(directory); !isNew) return known->second;
  FormerPaths all;
  try {
    for (const auto& path : pathsOf(directory).value_or(std::vector<std::string>())) {
      all.paths = {path};
      everyPath_[directory] = all;
      if (const auto live = open(path)) {
        all.paths.insert(live->former.paths.begin(), live->former.paths.end());
        all.isIncomplete |= live->former.isIncomplete;
      }
    }
    if (all.paths.empty()) all = formerPathsOf(*top_, "", directory);
  } catch (const Failure&) {
    all.isIncomplete = true;
  }
  return everyPath_[directory] = all;
}

std::optional<std::string> SourceTree::belowSource(const std::string& absolute) const {
  std::error_code ignored;
  for (const std::string& top : {source_, std::filesystem::canonical(source_, ignored).string()})
    if (!top.empty() && isBelow(absolute, top)) return absolute.substr(top.size());
  return std::nullopt;
}

SourceTree::LinkWay SourceTree::wayOf(const LiveEntry& link) {
  LinkWay way;
  LiveDirectoryPtr at = link.in;
  std::deque<std::string> names;
  const auto follow = [&](std::optional<std::string> text) {
    if (text->starts_with('/')) at = top_, text = belowSource(*text);
    const auto more = backup::namesInPath(text.value_or(""));
    names.insert(names.begin(), more.begin(), more.end());
    std::erase(names, ".");
    if (!text) at = nullptr;
  };
  follow(liveLinkText(link.in->folder, link.name));
  while (at && !names.empty() && way.through.size() < kSymlinksInPathMax) {
    const std::string name = std::move(names.front());
    names.pop_front();
    const auto path = joinPath(at->path, name);
    if (name == "..") {
      at = at->parent;
    } else if (names.empty()) {
      way.target = path;
    } else if (auto below = open(at, name)) {
      at = std::move(below);
    } else if (auto text = liveLinkText(at->folder, name); !text.empty()) {
      way.through.push_back(path);
      follow(std::move(text));
    } else {  // it dangles, but the target may come later
      if (std::ranges::count(names, "..") != 0) break;
      way.target = path;
      for (const auto& rest : std::exchange(names, {})) way.target = joinPath(way.target, rest);
    }
  }
  return way;
}

}  // namespace trainfs::tfs
