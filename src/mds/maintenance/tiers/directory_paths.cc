#include "mds/maintenance/tiers/directory_paths.h"

#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "tiering/rules.h"
#include "trainfs/protocol/absent_xattrs.h"

namespace trainfs::mds {
namespace {

constexpr size_t kRemotePathsMax = 4096, kLevelsClimbedMax = 256;
constexpr kj::Duration kRemotePathLife = 5 * kj::SECONDS;
constexpr kj::Duration kRemotePathTimeout = 1 * kj::SECONDS;

}  // namespace

std::optional<Tier> pinOf(const View& view, const InodeRecord& record) {
  if ((record.attributes.absentXattrs & kNoOtherXattr) != 0) return std::nullopt;
  const auto value = view.get(xattrKey(record.attributes.inode, tiering::kPinXattr));
  return value ? tiering::parseTier(*value) : std::nullopt;
}

DirectoryPaths::Found DirectoryPaths::find(const View& view, InodeId directory,
                                           bool wantsPath) const {
  Found found;
  std::string path;
  for (size_t level = 0; level < kLevelsClimbedMax && directory != kNoInode; ++level) {
    const bool isHere = parts_.mdts.isHere(directory);
    const auto record = isHere ? findInode(view, directory) : std::nullopt;
    if (record && !found.pin) found.pin = pinOf(view, *record);
    if (directory == kRootInode) {
      if (wantsPath) found.path = std::move(path);
      break;
    }
    if (!isHere && wantsPath) {
      const NamePlace itself{directory, EntryPlace::fromCookie(Way::kDirectoryItself)};
      addRemotePart(found, {itself, directory.birthMdt()}, path);
    }
    if (!record || record->parent == kNoInode) break;
    if (wantsPath) {
      const NamePlace at{record->parent, EntryPlace::fromCookie(record->place)};
      if (const auto entry = entryAt(view, at)) {
        path.insert(0, "/" + std::string(parseEntryKey(entry->key).name));
      } else {
        const uint16_t mdt = mdtOf(view, at);
        if (mdt != directory.birthMdt()) addRemotePart(found, {at, mdt}, path);
        wantsPath = false;
      }
    }
    directory = record->parent;
  }
  return found;
}

void DirectoryPaths::addRemotePart(Found& found, const Way::Above& above,
                                   const std::string& below) const {
  const auto cached = remote_.find(keyOf(above));
  if (cached == remote_.end() || cached->second.expires <= parts_.timer.now()) found.stale = above;
  if (cached != remote_.end() && cached->second.path) found.path = *cached->second.path + below;
}

kj::Promise<void> DirectoryPaths::fetch(Way::Above above) {
  const Key key = keyOf(above);
  // Other requests go on with the former path meanwhile.
  if (const auto cached = remote_.find(key); cached != remote_.end())
    cached->second.expires = parts_.timer.now() + kRemotePathLife;
  std::optional<std::string> path;
  try {
    auto way = co_await parts_.timer.timeoutAfter(kRemotePathTimeout,
                                                  parts_.participant.pathFrom(above, kRootInode));
    if (way) path = std::move(way->path);
  } catch (const kj::Exception&) {
    if (const auto cached = remote_.find(key); cached != remote_.end()) path = cached->second.path;
  }
  if (remote_.size() >= kRemotePathsMax) {
    const auto now = parts_.timer.now();
    std::erase_if(remote_, [&](const auto& each) { return each.second.expires <= now; });
    if (remote_.size() >= kRemotePathsMax / 2) remote_.clear();
  }
  remote_[key] = {std::move(path), parts_.timer.now() + kRemotePathLife};
}

}  // namespace trainfs::mds
