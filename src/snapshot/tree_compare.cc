#include "snapshot/tree_compare.h"

#include <fcntl.h>

#include <algorithm>
#include <climits>
#include <filesystem>
#include <iterator>
#include <tuple>
#include <utility>

#include "snapshot/mds_walk.h"
#include "striping/layout.h"
#include "striping/layout_text.h"
#include "tree/file_origin.h"

namespace trainfs::tfs {
namespace {

Layout objectsOfFile(const Folder& in, const std::string& name) {
  auto layout = striping::parseLayout(layoutTextOf(in, name), striping::StateFields::kKeep).layout;
  layout.source = layout.objectInode({in.stat(name).st_ino});
  return layout;
}

// Two files that share their objects can differ only in the part on the MDT. A released file equals
// only a clean file with the same origin, so nothing is downloaded.
bool haveSameData(const Folder& one, const std::string& name, const Folder& other,
                  const std::string& otherName, uint64_t sizeBytes) {
  const auto layout = objectsOfFile(one, name), otherLayout = objectsOfFile(other, otherName);
  const bool isShared = layout.isShared() && layout == otherLayout;
  const uint64_t bytes = isShared ? striping::bytesOnMdt(layout, {0, sizeBytes}) : sizeBytes;
  if (bytes == 0) return true;
  const auto open = [&](const Folder& in, const std::string& file) {
    Descriptor opened(
        openat(in.fd(), file.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    if (!opened) failAt("compare", other.pathOf(otherName));
    return opened;
  };
  const Descriptor first = open(one, name), second = open(other, otherName);
  if (!isShared) {
    const auto origin = askOrigin(*first), otherOrigin = askOrigin(*second);
    if (origin && otherOrigin && origin->provesSameData(*otherOrigin)) return true;
    if (layout.released || otherLayout.released) {
      if (origin && otherOrigin) return false;
      failAt("compare", other.pathOf(otherName), (origin ? otherOrigin : origin).errnoOrZero());
    }
  }
  const auto read = [&](const Descriptor& file, uint64_t offset) {
    std::string data(std::min(bytes - offset, kMiB), '\0');
    const ssize_t got = pread(*file, data.data(), data.size(), offset);
    if (got < 0) failAt("compare", other.pathOf(otherName));
    data.resize(got);
    return data;
  };
  for (uint64_t offset = 0; offset < bytes; offset += kMiB)
    if (read(first, offset) != read(second, offset)) return false;
  return true;
}

std::string linkTextOf(const Folder& in, const std::string& name) {
  std::string text(PATH_MAX, '\0');
  text.resize(std::max<ssize_t>(readlinkat(in.fd(), name.c_str(), text.data(), text.size()), 0));
  return text;
}

void reportAll(const Folder& in, const std::string& name, Difference kind, const std::string& path,
               const DifferenceReport& report) {
  report(kind, path);
  if (const auto folder = in.tryOpen(name))
    for (const auto& each : folder->list())
      reportAll(*folder, each, kind, joinPath(path, each), report);
}

void compareFolders(const Folder& before, const Folder& after, const std::string& path,
                    const DifferenceReport& report, Progress& progress) {
  if (!areEqual(before, ".", before.stat(), after, ".", after.stat()))
    report(Difference::kModified, path.empty() ? "." : path);
  const auto compare = [&](const Folder& one, const Folder& other, const std::string& name,
                           const std::string& relative) {
    const auto old = one.find(name);
    const auto now = other.find(name);
    const auto below = joinPath(path, relative);
    if (!old || !now || S_ISDIR(old->st_mode) != S_ISDIR(now->st_mode)) {
      if (old) reportAll(one, name, Difference::kRemoved, below, report);
      if (now) reportAll(other, name, Difference::kAdded, below, report);
    } else if (S_ISDIR(old->st_mode)) {
      compareFolders(one.open(name), other.open(name), below, report, progress);
    } else if (!areEqual(one, name, *old, other, name, *now)) {
      report(Difference::kModified, below);
    }
  };
  visitPossibleDifferences(before, after, false, progress, compare);
}

}  // namespace

// A snapshot by a user other than root has that user as its owner.
bool areEqual(const Folder& one, const std::string& name, const struct stat& first,
              const Folder& other, const std::string& otherName, const struct stat& second) {
  const bool comparesOwners = geteuid() == 0 &&
                              (first.st_uid != second.st_uid || first.st_gid != second.st_gid) &&
                              one.hasTrueOwners() && other.hasTrueOwners();
  const auto fieldsOf = [&](const struct stat& status) {
    const bool isFolder = S_ISDIR(status.st_mode);
    return std::tuple(status.st_mode, comparesOwners ? status.st_uid : 0,
                      comparesOwners ? status.st_gid : 0, status.st_rdev, status.st_size,
                      isFolder ? 0 : status.st_mtim.tv_sec, isFolder ? 0 : status.st_mtim.tv_nsec);
  };
  if (fieldsOf(first) != fieldsOf(second) ||
      readAttributes(one, name, first).xattrs != readAttributes(other, otherName, second).xattrs)
    return false;
  if (S_ISLNK(first.st_mode)) return linkTextOf(one, name) == linkTextOf(other, otherName);
  return !S_ISREG(first.st_mode) || haveSameData(one, name, other, otherName, first.st_size);
}

void visitPossibleDifferences(const Folder& one, const Folder& other, bool comparesTimes,
                              Progress& progress, const VisitPair& visit) {
  constexpr size_t kSortedPathsMax = 100'000;
  std::vector<std::filesystem::path> paths;
  const auto visitPaths = [&] {
    std::ranges::sort(paths);
    for (const auto& path : std::exchange(paths, {})) {
      const auto first = findBelow(one, path), second = findBelow(other, path);
      if (first && second) visit(first->directory, second->directory, first->name, path);
    }
  };
  const auto onSkipped = [&](const std::string& path) {
    paths.emplace_back(path);
    if (paths.size() == kSortedPathsMax) visitPaths();
  };
  const auto walked = walkAtMds({.work = TreeWork::kCompare,
                                 .options = comparesTimes ? uint8_t{kComparesTimes} : uint8_t{0},
                                 .source = &one,
                                 .target = other,
                                 .onSkipped = onSkipped,
                                 .progress = &progress});
  if (walked.end == MdsWalkResult::End::kGone) failAt("compare", other.path(), ESTALE);
  if (walked.end == MdsWalkResult::End::kComplete) return visitPaths();
  std::vector<std::string> names;
  std::ranges::set_union(one.list(), other.list(), std::back_inserter(names));
  for (const auto& name : names) {
    progress.look();
    visit(one, other, name, name);
  }
}

void compareTrees(const Folder& before, const Folder& after, const DifferenceReport& report) {
  Progress progress("entries");
  compareFolders(before, after, "", report, progress);
}

bool treesDiffer(const Folder& before, const Folder& after) {
  struct Differs : std::exception {};
  try {
    compareTrees(before, after, [](Difference, const std::string&) { throw Differs(); });
  } catch (const Differs&) {
    return true;
  }
  return false;
}

}  // namespace trainfs::tfs
