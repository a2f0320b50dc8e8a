// Clones, and the marks that make a snapshot of them. The leader has paused the source's writers.
#include <linux/fs.h>

#include <utility>

#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/snapshot_pins.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

Status checkCloneTarget(const View& view, const CloneOp& op, SessionId session,
                        const InodeRecord& target) {
  const auto& attributes = target.attributes;
  if (auto allowed = maySetXattrs(target); !allowed) return allowed;
  if (op.caller.uid != 0 && op.caller.uid != attributes.uid) return Errno(EPERM);
  if (attributes.settings != op.settings || attributes.sizeBytes != 0) return Errno(EEXIST);
  if (const auto layout = decodeLayoutOf(target);
      striping::anyExists(layout) || layout.isShared() || layout.generation > 1)
    return Errno(EEXIST);
  if (sessionsOf(view, Relation::kWriter, op.target) != std::vector{session} ||
      view.get(moveKey(op.target)) || truncating(view, op.target))
    return Errno(EBUSY);
  return Done{};
}

// The command does not name the key. But the files of an administrator's snapshot are uncharged
// from the start, and a tenant cannot make such files.
bool mayBeTenants(const View& view, const Attributes& file) {
  return (file.flags & kUncharged) == 0 && featureLevels(view).level >= kLevelOwnedSnapshots;
}

// A snapshot is unsealed from its top down. The leader has checked a directory on another MDT.
Status checkSealRemoval(const View& view, const InodeRecord& record) {
  if (record.attributes.inode == kRootInode) return Done{};  // it is its own parent
  const auto parent = findInode(view, record.parent);
  if ((parent && isSealed(parent->attributes)) ||
      (!record.isDirectory() && record.attributes.links > 1))
    return Errno(EROFS);
  if (isPinned(view, record.attributes.inode)) return Errno(EBUSY);
  return Done{};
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
  if (auto allowed = mayShare(txn, op.source, layout); !allowed) return allowed.error();
  const auto before = target->attributes;
  target->attributes = clonedAttributes(op.caller, withAccessTime(txn, source->attributes), before);
  if (op.seal) target->attributes.flags |= sealBy(op.caller.uid, mayBeTenants(txn, before));
  ++target->attributes.settings;
  target->attributes.setAt = command.now;
  touch(txn, target->attributes, command.now);
  const Command charged{.identity = op.caller, .now = command.now};
  if (auto allowed = mayCharge(txn, charged, &before, &target->attributes); !allowed)
    return allowed.error();

  eraseAccessTime(txn, before);
  shareData(txn, *source, std::move(layout), *target, decodeLayoutOf(*target).generation);
  replaceXattrs(txn, op.target, clonedXattrs(txn, op.caller, op.source));
  charge(txn, &before, &target->attributes, command.now);
  putInode(txn, *target);
  // The session keeps its write mark, so only a seal keeps it from changing the clone.
  if (!op.seal) markDirty(txn, op.target);
  logChange(txn, command, {.type = ChangeType::kLayout, .target = op.target});
  return Outcome{.inode = op.target};
}

Result<Outcome> run(const UnshareOp& op, const Command& /*command*/, Txn& txn) {
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (!record->isRegular()) return Errno(EINVAL);
  auto layout = decodeLayoutOf(*record);
  if (layout.isShared() && !layout.isEncoded() && layout.source == kNoInode &&
      !truncating(txn, op.inode) && holdersOf(txn, op.inode, layout, 2) == std::vector{op.inode} &&
      !trashKeepsObjects(txn, op.inode, layout.generation)) {
    dropHolder(txn, op.inode, layout);
    ++layout.sharing;
    record->layout = striping::encodeLayout(layout);
    putInode(txn, *record);
  }
  return Outcome{.inode = op.inode};
}

Result<Outcome> changeMarks(const SetAttrOp& op, const Command& command, Txn& txn) {
  const FeatureLevel level = featureLevels(txn).level;
  if (level < kLevelSnapshots) return Errno(EOPNOTSUPP);
  const bool ownsSnapshots = level >= kLevelOwnedSnapshots;
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  const bool adds = op.mask == kAddMarks;
  const bool isTenant = ownsSnapshots && adds && op.flags == (kSealed | kSealedByTenant);
  const bool isSeal = op.flags == kSealed || isTenant;
  const bool optsOut = op.flags == kBypassesTrash && level >= kLevelTrash;
  if ((!adds && op.mask != kRemoveMarks) ||
      (!isSeal && !optsOut && op.flags != kHasSnapshots && op.flags != kUncharged))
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
  if (ownsSnapshots && !adds) {
    if (auto good = isSeal ? checkSealRemoval(txn, *record) : Done{}; !good) return good.error();
    if (op.flags == kHasSnapshots && findEntry(txn, *record, kSnapshotsName))
      return Errno(ENOTEMPTY);
  }

  if (adds)
    attributes.flags |= isSeal ? sealBy(command.identity.uid, isTenant) : op.flags;
  else
    attributes.flags &= ~(isSeal ? kSealFlags : op.flags);
  touch(txn, attributes, command.now);
  charge(txn, &before, &attributes, command.now);
  putInode(txn, *record);
  if (!adds && record->isRegular() && isChanging(txn, op.inode)) markDirty(txn, op.inode);
  logChange(txn, command, {.type = ChangeType::kSetattr, .target = op.inode});
  return Outcome{.inode = op.inode};
}

// No cache is recalled: a client does not use this mark.
Result<Outcome> run(const UnchargeOp& op, const Command& command, Txn& txn) {
  for (const InodeId inode : op.inodes) {
    auto record = findInode(txn, inode);
    if (!record || !isSealedByAdministrator(record->attributes)) continue;
    // A striped directory has a record on several MDTs, and only its own counts it.
    if (inode.birthMdt() == mdtIndex(txn)) charge(txn, &record->attributes, nullptr, command.now);
    record->attributes.flags |= kUncharged;
    putInode(txn, *record);
  }
  if (op.next.empty())
    txn.erase(kUnchargeKey);
  else
    txn.put(kUnchargeKey, op.next);
  return Outcome{};
}

}  // namespace trainfs::mds
