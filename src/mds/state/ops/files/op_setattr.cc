// chmod(2), chown(2), truncate(2), utimensat(2), in one, and the growth of fallocate(2); what comes
// before and in place of it when objects are to be cut. Who may do it was settled by the client's
// kernel.
#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <optional>

#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/command_record.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/privileges.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/settings/cluster_config.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/placement.h"

namespace trainfs::mds {
namespace {

// Others would promise something: they are refused. Names are always synchronous.
constexpr uint32_t kKnownFlags = FS_IMMUTABLE_FL | FS_APPEND_FL | FS_NODUMP_FL | FS_NOATIME_FL |
                                 FS_SYNC_FL | FS_DIRSYNC_FL | FS_PROJINHERIT_FL;

// As on ext4 these do not stay on files.
constexpr uint32_t kDirectoryFlags = FS_DIRSYNC_FL | FS_PROJINHERIT_FL;

uint32_t flagsFor(uint32_t mode) {
  return S_ISDIR(mode) ? kKnownFlags : kKnownFlags & ~kDirectoryFlags;
}

constexpr uint64_t kUsedUnitBytes = 4096;

Status checkSize(const SetAttrOp& op, const InodeRecord& record) {
  if (record.isDirectory()) return Errno(EISDIR);
  if (!record.isRegular()) return Errno(EINVAL);
  if (op.sizeBytes > kFileBytesMax) return Errno(EFBIG);
  if ((op.mask & kCutObjects) && op.keepBytes > op.sizeBytes) return Errno(EINVAL);
  const bool keepsData =
      !(op.mask & (kSetSize | kCutObjects)) && op.sizeBytes <= record.attributes.sizeBytes;
  const bool empties = (op.mask & kSetSize) && op.sizeBytes == 0;
  if (isReleased(record) && !keepsData && !empties) return Errno(ENODATA);
  if (op.sizeBytes <= record.attributes.sizeBytes) return Done{};
  auto layout = decodeLayoutOf(record);
  if (layout.isEncoded()) layout = striping::shapeOf(layout);  // a write needs it to fit that
  if (!striping::componentAt(layout, op.sizeBytes - 1)) return Errno(EFBIG);
  return Done{};
}

bool growsEncoded(const SetAttrOp& op, const InodeRecord& record) {
  return (op.mask & (kSetSize | kGrowSize)) != 0 && op.sizeBytes > record.attributes.sizeBytes &&
         decodeLayoutOf(record).isEncoded();
}

Status check(const SetAttrOp& op, const InodeRecord& record) {
  if ((op.mask & kSetFlags) && (op.flags & ~kKnownFlags)) return Errno(EOPNOTSUPP);
  if ((op.mask & kSetAtime) && op.atime.nanoseconds >= kNanosecondsPerSecond) return Errno(EINVAL);
  if ((op.mask & kSetMtime) && op.mtime.nanoseconds >= kNanosecondsPerSecond) return Errno(EINVAL);
  if (op.mask & (kSetSize | kGrowSize)) return checkSize(op, record);
  if (op.mask & kCutObjects) return Errno(EINVAL);
  return Done{};
}

// As Lustre: otherwise a project's limit would bind only whom it pleases.
Status mayChangeProject(const SetAttrOp& op, const Attributes& attributes,
                        const Identity& identity) {
  bool other = (op.mask & kSetProject) && op.project != attributes.project;
  uint32_t flags = op.flags & flagsFor(attributes.mode);
  bool passedOn = (op.mask & kSetFlags) && ((flags ^ attributes.flags) & FS_PROJINHERIT_FL);
  if ((other || passedOn) && !ignoresQuotas(identity)) return Errno(EPERM);
  return Done{};
}

void setOwners(const SetAttrOp& op, Attributes& attributes) {
  if (op.mask & kSetUid) attributes.uid = op.uid;
  if (op.mask & kSetGid) attributes.gid = op.gid;
  if (op.mask & kSetProject) attributes.project = op.project;
}

// truncate() marks mtime even if the size stays.
void setSize(Attributes& attributes, uint64_t sizeBytes, Time now) {
  uint64_t usedMax = (sizeBytes + kUsedUnitBytes - 1) / kUsedUnitBytes * kUsedUnitBytes;
  if (sizeBytes < attributes.sizeBytes)
    attributes.usedBytes = std::min(attributes.usedBytes, usedMax);
  attributes.sizeBytes = sizeBytes;
  attributes.mtime = now;
}

bool isLost(const Txn& txn, const ClusterConfig& config, uint32_t ost) {
  auto bytes = txn.get(ostKey(ost));
  return bytes && config.isLost(ost, decodeOst(*bytes).uuid);
}

// An emptied file gives up its objects if one of them is on a lost OST, so that it can be written
// again. It keeps them while another client writes it, which would go on using them.
void leaveLostOsts(Txn& txn, SessionId session, InodeRecord& record) {
  const auto config = clusterConfig(txn);
  if (config.lostTargets.empty()) return;
  const auto inode = record.attributes.inode;
  for (SessionId writer : sessionsOf(txn, Relation::kWriter, inode))
    if (writer != session && writer != kMdsItself) return;
  const auto old = decodeLayoutOf(record);
  auto layout = old;
  auto lost = [&](uint32_t ost) { return isLost(txn, config, ost); };
  bool affected = false;
  for (auto& component : layout.components) {
    // A replicated chain replaces its lost members itself.
    if (std::ranges::any_of(component.chains, isReplicated)) {
      component.exists.assign(component.chains.size(), false);
      continue;
    }
    affected |= std::ranges::any_of(component.chains, lost, &ChainId::value);
    component.chains.clear();
    component.exists.clear();
    striping::dropNamedOsts(component, lost);
  }
  if (!affected) return;
  for (auto& component : layout.components)  // only one with chains may end inside a stripe
    if (!component.instantiated() && component.endBytes != kExtentEof &&
        component.endBytes % component.stripeBytes != 0)
      component.stripeBytes = striping::defaultStripeBytes(component.endBytes);
  putGarbage(txn, inode, old);
  layout.generation = nextGeneration(txn, inode, old.generation);
  record.layout = striping::encodeLayout(layout);
}

// An emptied file needs no copy of the objects that it shares, and no restore.
void leaveSharedObjects(Txn& txn, InodeRecord& record) {
  const auto inode = record.attributes.inode;
  const auto old = decodeLayoutOf(record);
  if (!old.isShared() && !old.released) return;
  putGarbage(txn, inode, old);
  auto layout = striping::shapeOf(old);
  layout.generation = nextGeneration(txn, inode, old.generation);
  record.layout = striping::encodeLayout(layout);
}

// One record for one request, of what weighs most in it, as Lustre. Nobody follows access times.
std::optional<ChangeType> changeType(uint32_t mask) {
  if (mask & (kSetSize | kGrowSize)) return ChangeType::kTruncate;
  if (mask & (kSetMode | kSetUid | kSetGid | kSetFlags | kSetProject | kKillPrivileges))
    return ChangeType::kSetattr;
  if (mask & (kSetMtime | kSetMtimeNow)) return ChangeType::kMtime;
  return std::nullopt;
}

}  // namespace

Result<Outcome> run(const SetAttrOp& op, const Command& command, Txn& txn) {
  if (op.mask & (kAddMarks | kRemoveMarks)) return changeMarks(op, command, txn);
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (auto good = check(op, *record); !good) return good.error();
  bool cut = op.mask & kCutObjects;
  if (cut && !truncating(txn, op.inode)) return Errno(EINVAL);
  if (!cut && isSealEnforced(txn, record->attributes)) return Errno(EROFS);
  // A truncation that has begun is finished, whatever the file has become.
  if (!cut)
    if (auto allowed = maySet(op, *record); !allowed) return allowed.error();
  if (!cut && growsEncoded(op, *record)) return Errno(kObjectsAreShared);

  auto& attributes = record->attributes;
  if (auto allowed = mayChangeProject(op, attributes, command.identity); !allowed)
    return allowed.error();
  const auto before = attributes;
  setOwners(op, attributes);
  if (auto allowed = mayCharge(txn, command, &before, &attributes); !allowed)
    return allowed.error();

  // A change of owner always takes privileges; a mode in the same request is the caller's last
  // word.
  if (op.mask & (kSetUid | kSetGid | kKillPrivileges)) killPrivileges(txn, attributes, command.now);
  if (op.mask & kSetMode) changeMode(txn, *record, op.mode);
  bool grows = (op.mask & kGrowSize) && op.sizeBytes > attributes.sizeBytes;
  if (grows || (op.mask & kSetSize)) setSize(attributes, op.sizeBytes, command.now);
  if (cut || (op.mask & kSetSize)) cutData(txn, op.inode, cut ? op.keepBytes : op.sizeBytes);
  if (cut ? op.keepBytes == 0 : (op.mask & kSetSize) && op.sizeBytes == 0)
    leaveSharedObjects(txn, *record);
  if ((op.mask & kSetSize) && op.sizeBytes == 0) leaveLostOsts(txn, command.session, *record);
  if (op.mask & (kSetAtime | kSetAtimeNow)) eraseAccessTime(txn, attributes);
  if (op.mask & kSetAtime) attributes.atime = op.atime;
  if (op.mask & kSetMtime) attributes.mtime = op.mtime;
  if (op.mask & kSetAtimeNow) attributes.atime = command.now;
  if (op.mask & kSetMtimeNow) attributes.mtime = command.now;
  if (op.mask & kSetSizeOrMtime) {
    ++attributes.settings;
    attributes.setAt = command.now;
  }
  if (op.mask & kSetFlags) {
    const uint32_t unsealed = (op.flags & FS_IMMUTABLE_FL) ? 0 : kSealed | kSealedByOwner;
    attributes.flags =
        (op.flags & flagsFor(attributes.mode)) | (attributes.flags & kInodeMarks & ~unsealed);
  }
  touch(txn, attributes, command.now);
  charge(txn, &before, &attributes, command.now);
  putInode(txn, *record);
  if (cut || attributes.sizeBytes != before.sizeBytes ||
      ((grows || (op.mask & kSetSize)) && !hasSafeBuckets(txn)))
    markDirty(txn, op.inode);
  if (cut) txn.erase(truncationKey(op.inode));
  if (auto type = changeType(op.mask)) logChange(txn, command, {.type = *type, .target = op.inode});
  return Outcome{.inode = op.inode};
}

// Refuses what the command would be refused for, before an object is touched.
Result<Outcome> run(const BeginTruncationOp& op, const Command& command, Txn& txn) {
  auto record = loadInode(txn, op.set.inode);
  if (!record) return record.error();
  if (!(op.set.mask & kCutObjects) || (op.set.mask & (kAddMarks | kRemoveMarks)))
    return Errno(EINVAL);
  if (auto allowed = maySet(op.set, *record); !allowed) return allowed.error();
  if (auto good = check(op.set, *record); !good) return good.error();
  if (truncating(txn, op.set.inode)) return Errno(EBUSY);
  if (!striping::decodeLayout(record->layout)) return Errno(EIO);  // its objects are not known
  if (op.set.keepBytes != 0 && decodeLayoutOf(*record).isShared()) return Errno(kObjectsAreShared);
  Command set{.session = command.session,
              .slot = op.slot,
              .sequence = op.sequence,
              .identity = command.identity,
              .now = command.now,
              .op = op.set};
  txn.put(truncationKey(op.set.inode), encodeCommand(set));
  markDirty(txn, op.set.inode);
  return Outcome{.inode = op.set.inode};
}

// Some objects may be cut, so nobody knows the size but they.
Result<Outcome> run(const EndTruncationOp& op, const Command&, Txn& txn) {
  if (!truncating(txn, op.inode)) return Errno(ESTALE);  // so is the file
  txn.erase(truncationKey(op.inode));
  relate(txn, Relation::kWriter, kMdsItself, op.inode);
  return Outcome{.error = op.error, .inode = op.inode, .value = kSizeToBeAsked};
}

}  // namespace trainfs::mds
