// Clones, and the marks that make a snapshot of them. The leader has paused the source's writers.
#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <limits>

#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/privileges.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kSealFlags = kSealed | kSealedByOwner | FS_IMMUTABLE_FL | FS_NOATIME_FL;

uint32_t sealOf(const Identity& caller) {
  return caller.uid == 0 ? kSealFlags & ~uint32_t{kSealedByOwner} : kSealFlags;
}

Status checkCloneTarget(const View& view, const CloneOp& op, SessionId session,
                        const InodeRecord& target) {
  const auto& attributes = target.attributes;
  if (auto allowed = maySetXattrs(target); !allowed) return allowed;
  if (op.caller.uid != 0 && op.caller.uid != attributes.uid) return Errno(EPERM);
  if (attributes.settings != op.settings || attributes.sizeBytes != 0 ||
      striping::anyExists(decodeLayoutOf(target)) || decodeLayoutOf(target).generation > 1)
    return Errno(EEXIST);
  if (sessionsOf(view, Relation::kWriter, op.target) != std::vector{session} ||
      view.get(moveKey(op.target)) || truncating(view, op.target))
    return Errno(EBUSY);
  return Done{};
}

// As cp -a: only root can give the clone away, and a set-ID bit stays only with its owner.
Attributes clonedAttributes(const CloneOp& op, const Attributes& source, Attributes clone,
                            Time now) {
  if (op.caller.uid == 0) clone.uid = source.uid;
  if (maySetGroupId(op.caller, source.gid)) clone.gid = source.gid;
  clone.mode = source.mode;
  if (clone.uid != source.uid) clone.mode &= ~uint32_t{S_ISUID};
  if (clone.gid != source.gid) clone.mode &= ~uint32_t{S_ISGID};
  clone.sizeBytes = source.sizeBytes;
  clone.usedBytes = source.usedBytes;
  clone.atime = source.atime;
  clone.mtime = source.mtime;
  clone.acls = source.acls;
  clone.absentXattrs = source.absentXattrs;
  if (op.seal) clone.flags |= sealOf(op.caller);
  ++clone.settings;
  clone.setAt = now;
  return clone;
}

void cloneXattrs(Txn& txn, const CloneOp& op) {
  for (const auto& key : keysOf(txn, xattrPrefix(op.target))) txn.erase(key);
  for (const auto& key : keysOf(txn, xattrPrefix(op.source))) {
    const auto name = xattrName(key);
    if (op.caller.uid != 0 && !name.starts_with("user.") && !aclNamed(name)) continue;
    txn.put(xattrKey(op.target, name), std::string(txn.get(key).value_or("")));
  }
}

// Returns the clone's layout.
Layout shareObjects(Txn& txn, InodeRecord& source, Layout layout, InodeId clone) {
  const InodeId inode = source.attributes.inode;
  if (!layout.isShared()) {
    ++layout.sharing;
    source.layout = striping::encodeLayout(layout);
    putInode(txn, source);
    addHolder(txn, inode, layout);
  }
  layout.source = layout.objectInode(inode);
  addHolder(txn, clone, layout);
  return layout;
}

}  // namespace

Result<Outcome> run(const CloneOp& op, const Command& command, Txn& txn) {
  auto source = loadInode(txn, op.source);
  auto target = loadInode(txn, op.target);
  if (!source || !target) return Errno(ESTALE);
  if (!source->isRegular() || !target->isRegular() || op.source == op.target) return Errno(EINVAL);
  if (auto good = checkCloneTarget(txn, op, command.session, *target); !good) return good.error();
  // The MDS is still working out the source's size.
  if (truncating(txn, op.source) || related(txn, Relation::kWriter, kMdsItself, op.source))
    return Errno(EAGAIN);
  auto layout = decodeLayoutOf(*source);
  if (holdersOf(txn, op.source, layout).size() == kHoldersMax ||
      layout.sharing >= std::numeric_limits<uint32_t>::max() - 1)
    return Errno(EMLINK);
  const auto before = target->attributes;
  target->attributes = clonedAttributes(op, source->attributes, before, command.now);
  touch(txn, target->attributes, command.now);
  const Command charged{.identity = op.caller, .now = command.now};
  if (auto allowed = mayCharge(txn, charged, &before, &target->attributes); !allowed)
    return allowed.error();

  if (striping::anyExists(layout)) {
    layout = shareObjects(txn, *source, std::move(layout), op.target);
  } else {
    layout = striping::shapeOf(layout);
    layout.generation = nextGeneration(txn, op.target, decodeLayoutOf(*target).generation);
  }
  target->layout = striping::encodeLayout(layout);
  if (const auto data = dataOf(txn, op.source); !data.empty()) txn.put(dataKey(op.target), data);
  cloneXattrs(txn, op);
  charge(txn, &before, &target->attributes, command.now);
  putInode(txn, *target);
  logChange(txn, command, {.type = ChangeType::kLayout, .target = op.target});
  return Outcome{.inode = op.target};
}

Result<Outcome> run(const UnshareOp& op, const Command& /*command*/, Txn& txn) {
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (!record->isRegular()) return Errno(EINVAL);
  auto layout = decodeLayoutOf(*record);
  if (layout.isShared() && layout.source == kNoInode && !truncating(txn, op.inode) &&
      holdersOf(txn, op.inode, layout, 2) == std::vector{op.inode}) {
    dropHolder(txn, op.inode, layout);
    ++layout.sharing;
    record->layout = striping::encodeLayout(layout);
    putInode(txn, *record);
  }
  return Outcome{.inode = op.inode};
}

Result<Outcome> changeMarks(const SetAttrOp& op, const Command& command, Txn& txn) {
  if (featureLevels(txn).level < kLevelSnapshots) return Errno(EOPNOTSUPP);
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  const bool adds = op.mask == kAddMarks;
  const bool isSeal = op.flags == kSealed;
  if ((!adds && op.mask != kRemoveMarks) ||
      (!isSeal && op.flags != kHasSnapshots && op.flags != kUncharged))
    return Errno(EINVAL);
  if (!isSeal && !record->isDirectory()) return Errno(ENOTDIR);
  auto& attributes = record->attributes;
  const auto before = attributes;
  if (((before.flags & op.flags) != 0) == adds) return Outcome{.inode = op.inode};
  const bool isProtected = (before.flags & (FS_IMMUTABLE_FL | FS_APPEND_FL)) != 0;
  if (isProtected && (adds || !isSeal)) return Errno(protectionError(before.flags));
  const bool needsRoot =
      op.flags == kUncharged || (isProtected && !(before.flags & kSealedByOwner));
  if (command.identity.uid != 0 && (needsRoot || command.identity.uid != before.uid))
    return Errno(EPERM);

  if (adds)
    attributes.flags |= isSeal ? sealOf(command.identity) : op.flags;
  else
    attributes.flags &= ~(isSeal ? kSealFlags : op.flags);
  touch(txn, attributes, command.now);
  charge(txn, &before, &attributes, command.now);
  putInode(txn, *record);
  logChange(txn, command, {.type = ChangeType::kSetattr, .target = op.inode});
  return Outcome{.inode = op.inode};
}

}  // namespace trainfs::mds
