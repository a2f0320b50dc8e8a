// A restore: an agent fills an unnamed file, whose data then goes to the released file. No flag or
// seal forbids it, because the contents stay the same. See docs/design/buckets.md.
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/buckets/unwritten.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kBatchedFillBytesMax = 16 * kMiB;

bool isFillOf(const View& view, const InodeRecord& fill, SessionId session) {
  const auto& attributes = fill.attributes;
  return fill.isRegular() && attributes.links == 0 && (attributes.flags & kUncharged) != 0 &&
         !view.get(originKey(attributes.inode)) &&
         related(view, Relation::kOrphan, session, attributes.inode);
}

// True for a repeated commit.
bool hasDataOfFill(const InodeRecord& file, const InodeRecord& fill) {
  const auto present = decodeLayoutOf(file), filled = decodeLayoutOf(fill);
  return present.generation == filled.generation &&
         (!striping::anyExists(filled) || present.source == fill.attributes.inode);
}

// Does what the report of an open file would. False: the data may not be where the layout says.
bool noteFilled(Txn& txn, InodeRecord fill, const EndedFill& ended, SessionId session) {
  const InodeId inode = fill.attributes.inode;
  const uint64_t sizeBytes = ended.commit.origin.sizeBytes;
  auto layout = decodeLayoutOf(fill);
  if (layout.generation != ended.generation || layout.isShared() ||
      sizeBytes > kBatchedFillBytesMax || !related(txn, Relation::kWriter, session, inode))
    return false;
  uint64_t coveredBytes = 0;
  const auto plan = striping::split(inode, layout, {0, sizeBytes});
  for (const auto& extent : plan.extents) {
    auto& component = layout.components[extent.object.component];
    component.exists.resize(component.chains.size());
    component.exists[extent.object.stripe] = true;
    coveredBytes += extent.lengthBytes;
  }
  if (coveredBytes != sizeBytes) return false;
  fill.layout = striping::encodeLayout(layout);
  fill.attributes.sizeBytes = sizeBytes;
  putInode(txn, fill);
  return true;
}

}  // namespace

Result<Outcome> run(const BeginFillOp& op, const Command& command, Txn& txn) {
  const auto file = findInode(txn, op.inode);
  const auto record = findOrigin(txn, op.inode);
  if (!file || !isReleased(*file) || !record || record->origin != op.origin) return Errno(ESTALE);
  CreateOp create{
      .mode = S_IFREG | S_IRUSR | S_IWUSR,
      .writing = true,
      .newInode = op.newInode,
      .layout = {.components = op.layout.components, .parity = decodeLayoutOf(*file).parity}};
  auto& layout = create.layout;
  if (command.session == kMdsItself || layout.components.empty() ||
      !striping::checkLayout(layout).empty() || striping::anyExists(layout))
    return Errno(EINVAL);
  if (layout.components.back().endBytes < file->attributes.sizeBytes) return Errno(EFBIG);
  layout.generation = nextGeneration(txn, op.inode, decodeLayoutOf(*file).generation);
  if (layout.generation == 0) return Errno(EOVERFLOW);
  const Command asRoot{.session = command.session, .now = command.now};
  const InodeRecord noDirectory;
  auto fill = newInode(create, asRoot, txn, noDirectory);
  if (!fill) return fill.error();

  fill->attributes.links = 0;
  fill->attributes.flags = kUncharged;
  putNewInode(create, asRoot, txn, noDirectory, *std::move(fill));
  relate(txn, Relation::kOrphan, command.session, op.newInode);
  return Outcome{.inode = op.newInode, .value = kMadeUnnamed};
}

Result<Outcome> run(const CommitFillOp& op, const Command& command, Txn& txn) {
  auto file = findInode(txn, op.inode);
  auto fill = findInode(txn, op.fill);
  auto record = findOrigin(txn, op.inode);
  if (!file || !fill || !record || record->origin != op.origin) return Errno(ESTALE);
  if (!isFillOf(txn, *fill, command.session)) return Errno(EINVAL);
  if (!isReleased(*file)) {
    if (hasDataOfFill(*file, *fill)) return Outcome{.inode = op.inode};
    return Errno(ESTALE);
  }
  auto layout = decodeLayoutOf(*fill);
  const uint32_t generation = decodeLayoutOf(*file).generation;
  // Another fill has restored the file meanwhile, and it has been released again.
  if (layout.generation < nextGeneration(txn, op.inode, generation)) return Errno(ESTALE);
  if (truncating(txn, op.fill) || related(txn, Relation::kWriter, kMdsItself, op.fill))
    return Errno(EAGAIN);
  if (fill->attributes.sizeBytes != file->attributes.sizeBytes) return Errno(EINVAL);
  if (auto allowed = mayShare(txn, op.fill, layout); !allowed) return allowed.error();

  // The unnamed file stays a holder, so its end destroys nothing that the restored file has.
  shareData(txn, *fill, std::move(layout), *file, generation);
  // A glimpse takes the mtime of an object that was written after `setAt`.
  file->attributes.setAt = std::max(file->attributes.setAt, command.now);
  putInode(txn, *file);
  record->restoredSeconds = command.now.seconds;
  putOrigin(txn, op.inode, *record);
  // A writer that has died while the file was released has written nothing.
  unrelate(txn, Relation::kWriter, kMdsItself, op.inode);
  if (isChanging(txn, op.inode)) noteWriter(txn, op.inode);
  return Outcome{.inode = op.inode};
}

// Both nested operations check everything before their first change.

Result<Outcome> run(const BeginFillsOp& op, const Command& command, Txn& txn) {
  for (const auto& each : op.fills) (void)run(each, command, txn);
  return Outcome{};
}

Result<Outcome> run(const EndFillsOp& op, const Command& command, Txn& txn) {
  for (const auto& each : op.fills) {
    auto fill = findInode(txn, each.commit.fill);
    if (!fill || !isFillOf(txn, *fill, command.session)) continue;
    if (noteFilled(txn, *std::move(fill), each, command.session))
      (void)run(each.commit, command, txn);
    releaseHold(txn, command.session, each.commit.fill, command.now);
  }
  return Outcome{};
}

}  // namespace trainfs::mds
