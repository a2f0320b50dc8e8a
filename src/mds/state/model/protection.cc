#include "mds/state/model/protection.h"

#include <linux/fs.h>

namespace trainfs::mds {
namespace {

Status unless(const InodeRecord& record, uint32_t flags) {
  if (record.attributes.flags & flags) return Errno(protectionError(record.attributes.flags));
  return Done{};
}

constexpr uint32_t kEither = FS_IMMUTABLE_FL | FS_APPEND_FL;

}  // namespace

Status mayAddTo(const InodeRecord& directory) {
  return unless(directory, FS_IMMUTABLE_FL);
}

Status mayTake(const InodeRecord& victim, const InodeRecord& directory) {
  if (auto good = unless(directory, kEither); !good) return good;
  return unless(victim, kEither);
}

Status mayUnlink(const InodeRecord& victim, const InodeRecord& directory, bool ownsSnapshots) {
  if (ownsSnapshots && (victim.attributes.flags & kSealed) && !victim.isDirectory())
    return unless(directory, kEither);
  return mayTake(victim, directory);
}

bool isSnapshotsEntry(const InodeRecord& directory, std::string_view name) {
  return (directory.attributes.flags & kHasSnapshots) != 0 && name == kSnapshotsName;
}

Status mayRenameEntry(const InodeRecord& directory, std::string_view name) {
  if (isSnapshotsEntry(directory, name)) return Errno(EPERM);
  return Done{};
}

Status mayMoveUncharged(const InodeRecord& moved, const Identity& caller) {
  if ((moved.attributes.flags & kUncharged) && caller.uid != 0) return Errno(EPERM);
  return Done{};
}

Status mayLink(const InodeRecord& file) {
  return unless(file, kEither);
}

// touch(1) sets both times to now, which whoever may append may do, too.
Status maySet(const SetAttrOp& op, const InodeRecord& record) {
  constexpr uint32_t kTimes = kSetAtime | kSetMtime | kSetAtimeNow | kSetMtimeNow;
  constexpr uint32_t kTouch = kSetAtimeNow | kSetMtimeNow;
  bool touches = (op.mask & kTimes) == kTouch;
  if (op.mask & (kSetMode | kSetUid | kSetGid | kSetSize)) return unless(record, kEither);
  if ((op.mask & kTimes) && !touches) return unless(record, kEither);
  bool moves = (op.mask & kSetProject) && op.project != record.attributes.project;
  if (touches || moves || (op.mask & kGrowSize)) return unless(record, FS_IMMUTABLE_FL);
  // As ext4: of what stays immutable the other flags stay, too.
  bool staysSo = (op.mask & kSetFlags) && (op.flags & FS_IMMUTABLE_FL);
  if (staysSo && op.flags != (record.attributes.flags & ~kInodeMarks))
    return unless(record, FS_IMMUTABLE_FL);
  return Done{};
}

Status maySetXattrs(const InodeRecord& record) {
  return unless(record, kEither);
}

}  // namespace trainfs::mds
