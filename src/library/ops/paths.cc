#include "library/ops/paths.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/ops/namespace_ops.h"

namespace trainfs::library {
namespace {

constexpr int kLinksFollowedMax = 40;

// Removes the first name from `path`, and the slashes around it.
std::string takeName(std::string& path, bool& hadSlash) {
  const size_t begin = std::min(path.find_first_not_of('/'), path.size());
  const size_t end = std::min(path.find('/', begin), path.size());
  std::string name = path.substr(begin, end - begin);
  hadSlash = end < path.size();
  path.erase(0, path.find_first_not_of('/', end));
  return name;
}

// Links that were made through a mount begin with its mount point.
void removeMountPoint(std::string& target, const std::string& mountPoint) {
  if (target.starts_with(mountPoint) &&
      (target.size() == mountPoint.size() || target[mountPoint.size()] == '/'))
    target.replace(0, mountPoint.size(), "/");
}

// See protected_symlinks in proc_sys_fs(5).
bool mayFollow(const Call& call, const Attributes& directory, const Attributes& link) {
  constexpr uint32_t kShared = S_ISVTX | S_IWOTH;
  return !call.session().protections().symlinks || (directory.mode & kShared) != kShared ||
         link.uid == call.identity().uid || link.uid == directory.uid;
}

// Replaces the link at `place` by its target, at the front of `rest`.
Task<Status> followLink(Call& call, Place& place, std::string& rest) {
  if (rest.empty() && !mayFollow(call, place.parent().attributes, place.target.attributes))
    co_return Errno(EACCES);
  auto target = co_await linkTarget(call, place.target.id());
  if (!target) co_return target.error();
  if (target->empty()) co_return Errno(ENOENT);
  if (target->starts_with('/')) {
    removeMountPoint(*target, call.session().options().mountPoint);
    place.directories.resize(1);
  }
  rest = *target + (place.endsWithSlash ? "/" : "") + rest;
  co_return Done{};
}

// For "", "." and "..": makes that directory the target.
void stepInPlace(Place& place) {
  if (place.name == ".." && place.directories.size() > 1) place.directories.pop_back();
  place.target = std::move(place.directories.back());
  place.directories.pop_back();
}

}  // namespace

Task<Result<Found>> lookUp(Call& call, InodeId directory, std::string name) {
  if (name.size() > kNameBytesMax) co_return Errno(ENAMETOOLONG);
  auto entry =
      co_await call.start<client::ops::Entry>(client::ops::lookup, directory, std::move(name));
  if (!entry) co_return entry.error();
  Found found{Pin(call.client().inodes(), std::move(entry->inode)), entry->taken.attributes};
  if (found && S_ISDIR(found.attributes.mode)) call.session().keepDirectory(found.pin);
  co_return found;
}

Task<Result<std::string>> linkTarget(Call& call, InodeId link) {
  auto target = co_await call.start<std::string>(client::ops::readlink, link);
  if (client::isGone(target.errnoOrZero())) co_return Errno(ESTALE);
  co_return target;
}

Task<Result<Place>> resolve(Call& call, std::string path, LastLink lastLink) {
  if (path.empty()) co_return Errno(ENOENT);
  if (path.size() > kPathBytesMax) co_return Errno(ENAMETOOLONG);
  auto& inodes = call.client().inodes();
  auto root = co_await call.refresh(inodes.obtain(inodes.root()));
  if (!root) co_return root.error();
  call.session().keepDirectory(root->pin);
  Place place;
  place.directories.reserve(8);
  place.directories.push_back(*std::move(root));
  for (int links = 0;;) {
    place.name = takeName(path, place.endsWithSlash);
    if (!place.name.empty()) {
      const auto allowed = co_await call.may(place.parent(), kMayExecute);
      if (!allowed) co_return allowed.error();
    }
    if (place.isEntry()) {
      auto found = co_await lookUp(call, place.parent().id(), place.name);
      if (!found) co_return found.error();
      place.target = *std::move(found);
    } else {
      stepInPlace(place);
    }
    const bool isLast = path.empty();
    if (isLast && (!place.target || lastLink == LastLink::kEntry)) co_return place;
    if (!place.target) co_return Errno(ENOENT);
    const uint32_t mode = place.target.attributes.mode;
    if (S_ISLNK(mode) && (place.endsWithSlash || lastLink == LastLink::kFollow)) {
      if (++links > kLinksFollowedMax) co_return Errno(ELOOP);
      if (const auto followed = co_await followLink(call, place, path); !followed)
        co_return followed.error();
      continue;
    }
    if (place.endsWithSlash && !S_ISDIR(mode)) co_return Errno(ENOTDIR);
    if (isLast) co_return place;
    place.directories.push_back(std::move(place.target));
  }
}

Task<Result<Found>> find(Call& call, std::string path, LastLink lastLink) {
  auto place = co_await resolve(call, std::move(path), lastLink);
  if (!place) co_return place.error();
  if (!place->target) co_return Errno(ENOENT);
  co_return std::move(place->target);
}

}  // namespace trainfs::library
