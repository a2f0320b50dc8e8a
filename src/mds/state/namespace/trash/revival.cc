#include "mds/state/namespace/trash/revival.h"

#include <kj/debug.h>
#include <linux/fs.h>

#include <utility>

#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

// How often a file may have been restored and removed again while an older name is in the trash.
constexpr int kRestoresFollowedMax = 64;

std::optional<RestoreSource> describeSource(const View& view, InodeId inode,
                                            const std::optional<KeptInode>& kept) {
  RestoreSource source;
  if (auto record = findInode(view, inode)) {
    source.record = *std::move(record);
    source.record.attributes = withAccessTime(view, source.record.attributes);
    source.isLinked = source.record.attributes.links != 0;
    source.isOpen = !source.isLinked;
    source.isWritten = source.isOpen && isChanging(view, inode);
    if (source.record.isDirectory()) source.acls = aclsOf(view, source.record);
    if (source.isOpen && !kept) return std::nullopt;
  } else if (auto stored = kept ? recordOfKept(inode, *kept) : std::nullopt) {
    source.record = *std::move(stored);
    for (const auto& xattr : kept->xattrs)
      if (source.record.isDirectory() && aclNamed(xattr.first)) source.acls.push_back(xattr);
  } else {
    return std::nullopt;
  }
  if (!kept) return source;
  if (source.record.isDirectory()) source.record.stripes = kept->stripes;
  source.references = kept->references;
  source.lastRemoval = kept->lastRemoval;
  source.restoredAs = kept->restoredAs;
  return source;
}

void restoreOrigin(Txn& txn, const KeptInode& kept, const InodeRecord& file) {
  auto origin = decodeOrigin(kept.origin);
  if (!origin) return;
  origin->dirty |= kept.needsSize && !isReleased(file);
  origin->exportId = origin->attempt = origin->cleanLayout = 0;
  origin->hadData = false;
  putOrigin(txn, file.attributes.inode, *origin);
}

// The file's object has left the bucket, and the next refresh must not remove the file again. It
// comes back as an ordinary one. A released file has nothing but its origin, so a refresh has to
// download that version.
void detachFromBucket(Txn& txn, const InodeRecord& file) {
  const InodeId inode = file.attributes.inode;
  auto origin = findOrigin(txn, inode);
  if (!origin) return;
  if (!isReleased(file)) return eraseOrigin(txn, inode);
  origin->kept = origin->kept || !origin->origin.version.empty();
  putOrigin(txn, inode, *origin);
}

// A writer that has died may have made objects that the layout does not know of yet.
void takeKeptData(Txn& txn, InodeId from, const KeptInode& kept, InodeRecord& file) {
  const InodeId to = file.attributes.inode;
  auto layout = decodeLayoutOf(file);
  if (striping::anyExists(layout) || (kept.needsSize && striping::anyInstantiated(layout))) {
    layout.source = layout.objectInode(from);
    if (!layout.isShared()) ++layout.sharing;
    addHolder(txn, to, layout);
  } else {
    const bool wasReleased = layout.released;
    layout = striping::shapeOf(layout);
    layout.released = wasReleased;
    layout.generation = nextGeneration(txn, to, 0);
  }
  file.layout = striping::encodeLayout(layout);
  if (!kept.data.empty()) txn.put(dataKey(to), kept.data);
  restoreOrigin(txn, kept, file);
}

// Other removed names of the file lead to the new inode from now on.
void noteRevival(Txn& txn, const RevivalPart& part, const KeptInode& before, bool isDirectory) {
  KeptInode after = isDirectory ? before : KeptInode{.references = before.references};
  after.restoredAs = part.inode;
  after.restorer = part.restorer;
  releaseKept(txn, part.source, before, &after);
}

}  // namespace

std::optional<RestoreSource> findRestoreSource(const View& view, InodeId inode) {
  if (inode.birthMdt() != mdtIndex(view)) return std::nullopt;
  std::optional<TrashActor> restorer;
  for (int restores = 0; restores < kRestoresFollowedMax; ++restores) {
    const auto kept = findKept(view, inode);
    auto source = describeSource(view, inode, kept);
    if (kept && kept->restoredAs != kNoInode && !(source && source->record.isDirectory())) {
      restorer = kept->restorer;
      inode = kept->restoredAs;
      continue;
    }
    if (source && restorer) {
      source->wasRestored = true;
      source->restorer = *restorer;
    }
    return source;
  }
  return std::nullopt;
}

// The birth time stays, so that the trash keeps the file if it is removed again at once.
InodeRecord revivedRecord(const InodeRecord& source, const RevivalPart& part, Time now) {
  InodeRecord record = source;
  auto& attributes = record.attributes;
  attributes.inode = part.inode;
  attributes.links = record.isDirectory() ? 2 : 1;
  attributes.flags &= ~(kInodeMarks & ~uint32_t{kBypassesTrash});
  // As a copy would, a directory passes on the project of the place that it comes to.
  if (attributes.project != part.project && record.isDirectory())
    attributes.flags |= FS_PROJINHERIT_FL;
  attributes.project = part.project;
  attributes.ctime = now;
  record.parent = part.place.first;
  record.place = part.place.second;
  record.linkable = false;
  if (isSealed(source.attributes)) attributes.flags &= ~kSealFlags;
  return record;
}

Status checkRevival(const View& view, const RevivalPart& part, Time now) {
  const auto source = findRestoreSource(view, part.source);
  if (!source || source->wasRestored || source->isWritten || findInode(view, part.inode) ||
      (source->isLinked && !source->record.isDirectory()))
    return Errno(ESTALE);
  if (source->record.isRegular()) {
    const auto layout = striping::decodeLayout(source->record.layout);
    if (!layout) return Errno(EIO);
    if (auto allowed = mayShare(view, part.source, *layout); !allowed) return allowed;
  }
  const auto record = revivedRecord(source->record, part, now);
  const Command asRestorer{.identity = {.uid = part.restorer.uid}, .now = now};
  return mayCharge(view, asRestorer, nullptr, &record.attributes);
}

void revive(Txn& txn, const RevivalPart& part, Time now) {
  const auto kept = findKept(txn, part.source);
  const auto source = describeSource(txn, part.source, kept);
  KJ_REQUIRE(source.has_value(), "an inode in a prepared restore is missing", part.source.value);
  auto record = revivedRecord(source->record, part, now);
  bool needsSize = source->isWritten;
  if (auto existing = findInode(txn, part.source)) {
    if (existing->isRegular()) shareData(txn, *existing, decodeLayoutOf(*existing), record, 0);
    putMadeInode(txn, record, xattrsOf(txn, part.source), now);
  } else {
    if (record.isRegular()) takeKeptData(txn, part.source, *kept, record);
    putMadeInode(txn, record, kept->xattrs, now);
    needsSize = kept->needsSize && !isReleased(record);
  }
  if (kept && kept->dropsOrigin) detachFromBucket(txn, record);
  if (needsSize) relate(txn, Relation::kWriter, kMdsItself, part.inode);
  if (kept) noteRevival(txn, part, *kept, record.isDirectory());
}

}  // namespace trainfs::mds
