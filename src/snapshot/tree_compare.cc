#include "snapshot/tree_compare.h"

#include <fcntl.h>

#include <algorithm>
#include <climits>
#include <cstdio>
#include <iterator>
#include <tuple>

#include "striping/layout.h"
#include "striping/layout_text.h"

namespace trainfs::tfs {
namespace {

// Two files that share their objects can differ only in the part on the MDT.
uint64_t bytesToCompare(const Folder& one, const std::string& name, const Folder& other,
                        const std::string& otherName, uint64_t sizeBytes) {
  const auto objectsOf = [](const Folder& in, const std::string& file) {
    auto layout =
        striping::parseLayout(layoutTextOf(in, file), striping::StateFields::kKeep).layout;
    layout.source = layout.objectInode({in.stat(file).st_ino});
    return layout;
  };
  const auto layout = objectsOf(one, name);
  const bool isShared = layout.isShared() && layout == objectsOf(other, otherName);
  return isShared ? striping::bytesOnMdt(layout, {0, sizeBytes}) : sizeBytes;
}

bool haveSameBytes(const Folder& one, const std::string& name, const Folder& other,
                   const std::string& otherName, uint64_t bytes) {
  if (bytes == 0) return true;
  constexpr int kFlags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  const Descriptor first(openat(one.fd(), name.c_str(), kFlags));
  const Descriptor second(openat(other.fd(), otherName.c_str(), kFlags));
  const auto read = [&](const Descriptor& file, uint64_t offset) {
    std::string data(std::min(bytes - offset, kMiB), '\0');
    const ssize_t got = file ? pread(*file, data.data(), data.size(), offset) : -1;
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

// A snapshot by a user other than root has that user as its owner.
bool areEqual(const Folder& one, const std::string& name, const struct stat& first,
              const Folder& other, const std::string& otherName, const struct stat& second) {
  const auto fieldsOf = [](const struct stat& status) {
    const bool isFolder = S_ISDIR(status.st_mode);
    return std::tuple(status.st_mode, geteuid() == 0 ? status.st_uid : 0,
                      geteuid() == 0 ? status.st_gid : 0, status.st_rdev, status.st_size,
                      isFolder ? 0 : status.st_mtim.tv_sec, isFolder ? 0 : status.st_mtim.tv_nsec);
  };
  if (fieldsOf(first) != fieldsOf(second) ||
      readAttributes(one, name, first).xattrs != readAttributes(other, otherName, second).xattrs)
    return false;
  if (S_ISLNK(first.st_mode)) return linkTextOf(one, name) == linkTextOf(other, otherName);
  return !S_ISREG(first.st_mode) ||
         haveSameBytes(one, name, other, otherName,
                       bytesToCompare(one, name, other, otherName, first.st_size));
}

void reportAll(const Folder& in, const std::string& name, Difference kind, const std::string& path,
               const std::function<void(Difference, const std::string&)>& report) {
  report(kind, path);
  if (const auto folder = in.tryOpen(name))
    for (const auto& each : folder->list())
      reportAll(*folder, each, kind, joinPath(path, each), report);
}

}  // namespace

void compareTrees(const Folder& before, const Folder& after,
                  const std::function<void(Difference, const std::string&)>& report,
                  const std::string& path) {
  if (!areEqual(before, ".", before.stat(), after, ".", after.stat()))
    report(Difference::kModified, path.empty() ? "." : path);
  std::vector<std::string> names;
  std::ranges::set_union(before.list(), after.list(), std::back_inserter(names));
  for (const auto& name : names) {
    const auto old = before.find(name);
    const auto now = after.find(name);
    const auto below = joinPath(path, name);
    if (!old || !now || S_ISDIR(old->st_mode) != S_ISDIR(now->st_mode)) {
      if (old) reportAll(before, name, Difference::kRemoved, below, report);
      if (now) reportAll(after, name, Difference::kAdded, below, report);
    } else if (S_ISDIR(old->st_mode)) {
      compareTrees(before.open(name), after.open(name), report, below);
    } else if (!areEqual(before, name, *old, after, name, *now)) {
      report(Difference::kModified, below);
    }
  }
}

uint64_t mergeEntry(const Folder& from, const std::string& fromName, const Folder& into,
                    const std::string& name, bool removesOthers) {
  const auto wanted = from.stat(fromName);
  const auto present = into.find(name);
  if (present && S_ISDIR(wanted.st_mode) && S_ISDIR(present->st_mode)) {
    const auto attributes = readAttributes(from, fromName, wanted);
    const Folder source = from.open(fromName);
    const Folder target = into.open(name);
    fchmod(source.fd(), S_IRWXU);
    const auto names = source.list();
    uint64_t count = 0;
    for (const auto& each : names) count += mergeEntry(source, each, target, each, removesOthers);
    for (const auto& each : removesOthers ? target.list() : std::vector<std::string>()) {
      if (std::ranges::binary_search(names, each)) continue;
      target.remove(each);
      ++count;
    }
    applyAttributes(target, ".", attributes);
    return count;
  }
  if (present && areEqual(from, fromName, wanted, into, name, *present)) return 0;
  if (present && S_ISDIR(present->st_mode) && !removesOthers)
    throw Failure(EISDIR, into.pathOf(name) + " is a directory now; move it away, or use --delete");
  if (present && (S_ISDIR(present->st_mode) || S_ISDIR(wanted.st_mode))) into.remove(name);
  if (renameat(from.fd(), fromName.c_str(), into.fd(), name.c_str()) == 0) return 1;
  if (errno == EXDEV)
    throw Failure(EXDEV, into.pathOf(name) + " has another project; restore it with `tfs clone`");
  failAt("restore", into.pathOf(name));
}

}  // namespace trainfs::tfs
