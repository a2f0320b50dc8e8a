// The commands that give a file with data another layout: the steps of a move, and the split of a
// component whose OST is full. The leader has paused the writers before a swap or a split.
#include <algorithm>
#include <functional>
#include <iterator>
#include <set>
#include <utility>

#include "mds/state/accounting/changelog.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/encodings.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/placement.h"

namespace trainfs::mds {
namespace {

uint64_t endOnMdt(const Layout& layout) {
  return striping::bytesOnMdt(layout, {0, kMdtBytesMax});
}

bool isValid(const Layout& layout) {
  return !layout.components.empty() && !layout.released && striping::checkLayout(layout).empty();
}

// A truncation or a size recovery is working on the objects of the present layout.
bool isMdsUsingObjects(const View& view, InodeId inode) {
  return view.get(truncationKey(inode)) || related(view, Relation::kWriter, kMdsItself, inode);
}

// Every stripe of an encoded layout has its fragments, also if the file has no data there.
bool namesAllStripes(const SwapLayoutOp& op, const Layout& target) {
  std::set<uint32_t> stripes;
  for (const auto& [component, stripe] : op.exists) {
    if (component + 1U != target.components.size() ||
        stripe >= target.components.back().chains.size())
      return false;
    stripes.insert(stripe);
  }
  return stripes.size() == target.components.back().chains.size();
}

// A holder of another size stays correct. Shared objects have no data beyond the size of any
// holder, and an encoded file reads as zeros beyond `encodedBytes`.
Result<Outcome> swapEncoded(const SwapSharedOp& op, const Command& command, Txn& txn,
                            const InodeRecord& file, const MoveRecord& move) {
  const InodeId inode = op.swap.inode;
  if (!isMoveValid(move, file)) return Errno(ECANCELED);
  if (auto good = checkEncodable(txn, file, move.target); !good) return good.error();
  if (!namesAllStripes(op.swap, move.target)) return Errno(EINVAL);
  const auto others = holdersToEncode(txn, inode, decodeLayoutOf(file));
  if (!others) return others.error();
  if (*others != op.clones) return Errno(EAGAIN);

  Layout encoded = move.target;
  encoded.sharing = 1;
  encoded.source = inode;
  Component& onGroups = encoded.components.back();
  onGroups.exists.assign(onGroups.chains.size(), true);
  for (const InodeId holder : op.clones) {
    giveEncodedLayout(txn, holder, encoded, command.now);
    if (txn.get(inodeKey(holder)))
      logChange(txn, command, {.type = ChangeType::kLayout, .target = holder});
  }
  giveEncodedLayout(txn, inode, encoded, command.now);
  txn.erase(moveKey(inode));
  txn.erase(usedGenerationKey(inode));
  logChange(txn, command, {.type = ChangeType::kLayout, .target = inode});
  return Outcome{.inode = inode};
}

}  // namespace

Result<Outcome> run(const BeginMoveOp& op, const Command& command, Txn& txn) {
  const auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (!record->isRegular() || command.session == kMdsItself) return Errno(EINVAL);
  if (findMove(txn, op.inode, command.session, op.token)) return Outcome{.inode = op.inode};
  if (findInterruptedMove(txn, op.inode, command.session, op.token)) return Errno(ECANCELED);
  if (txn.get(moveKey(op.inode))) return Errno(EBUSY);
  const auto source = decodeLayoutOf(*record);
  if (source.generation != op.generation) return Errno(ECANCELED);
  if (source.released) return Errno(ENODATA);
  if (!isValid(op.target) || striping::anyExists(op.target) ||
      endOnMdt(op.target) != endOnMdt(source))
    return Errno(EINVAL);
  if (op.target.isEncoded())
    if (auto good = checkEncodable(txn, *record, op.target); !good) return good.error();
  MoveRecord move{.session = command.session,
                  .token = op.token,
                  .generation = source.generation,
                  .settings = record->attributes.settings,
                  .target = op.target};
  move.target.sharing = 0;
  move.target.source = kNoInode;
  move.target.generation = nextGeneration(txn, op.inode, source.generation);
  if (move.target.generation == 0) return Errno(EOVERFLOW);
  putMove(txn, op.inode, move);
  return Outcome{.inode = op.inode};
}

Result<Outcome> run(const PlaceMoveOp& op, const Command& command, Txn& txn) {
  auto move = findMove(txn, op.inode, command.session, op.token);
  if (!move) return Errno(ECANCELED);
  if (op.component >= move->target.components.size() || op.chains.empty()) return Errno(EINVAL);
  auto& component = move->target.components[op.component];
  if (component.instantiated()) return Outcome{.inode = op.inode};
  striping::setChains(component, op.chains);
  if (!isValid(move->target)) return Errno(EINVAL);
  putMove(txn, op.inode, *move);
  return Outcome{.inode = op.inode};
}

Result<Outcome> run(const SwapLayoutOp& op, const Command& command, Txn& txn) {
  auto move = findMove(txn, op.inode, command.session, op.token);
  auto record = findInode(txn, op.inode);
  if (!move || !record || !isMoveValid(*move, *record)) return Errno(ECANCELED);
  if (move->target.isEncoded()) return Errno(EINVAL);
  if (isMdsUsingObjects(txn, op.inode)) return Errno(EAGAIN);
  auto& components = move->target.components;
  for (const auto& [component, stripe] : op.exists) {
    if (component >= components.size() || stripe >= components[component].exists.size())
      return Errno(EINVAL);
    components[component].exists[stripe] = true;
  }
  putReplaced(txn, op.inode, decodeLayoutOf(*record), command.now);
  record->layout = striping::encodeLayout(move->target);
  putInode(txn, *record);
  txn.erase(moveKey(op.inode));
  txn.erase(usedGenerationKey(op.inode));
  logChange(txn, command, {.type = ChangeType::kLayout, .target = op.inode});
  return Outcome{.inode = op.inode};
}

Result<Outcome> run(const SwapSharedOp& op, const Command& command, Txn& txn) {
  const InodeId inode = op.swap.inode;
  auto record = findInode(txn, inode);
  if (!record || !record->isRegular()) return Errno(ECANCELED);
  if (const auto move = findMove(txn, inode, command.session, op.swap.token);
      move && move->target.isEncoded())
    return swapEncoded(op, command, txn, *record, *move);
  const auto old = decodeLayoutOf(*record);
  if (!old.isShared() || old.sharing != op.sharing) return Errno(EAGAIN);
  if (auto swapped = run(op.swap, command, txn); !swapped) return swapped;

  record = findInode(txn, inode);
  auto layout = decodeLayoutOf(*record);
  layout.sharing = 1;
  layout.source = inode;
  bool isShared = false;
  for (const InodeId id : op.clones) {
    auto clone = findInode(txn, id);
    if (!clone || !txn.get(shareKey(old.objectInode(inode), old.generation, id)) ||
        txn.hasAny(moveKey(id)) || isMdsUsingObjects(txn, id) ||
        clone->attributes.sizeBytes > layout.components.back().endBytes)
      continue;
    putReplaced(txn, id, decodeLayoutOf(*clone), command.now);
    clone->layout = striping::encodeLayout(layout);
    putInode(txn, *clone);
    addHolder(txn, id, layout);
    logChange(txn, command, {.type = ChangeType::kLayout, .target = id});
    isShared = true;
  }
  if (isShared) {
    layout.source = kNoInode;
    record->layout = striping::encodeLayout(layout);
    putInode(txn, *record);
    addHolder(txn, inode, layout);
  }
  return Outcome{.inode = inode};
}

Result<Outcome> run(const InterruptMoveOp& op, const Command& /*command*/, Txn& txn) {
  if (const auto move = findMove(txn, op.inode, op.mover, op.token))
    interruptMove(txn, op.inode, *move);
  return Outcome{};
}

Result<Outcome> run(const EndMoveOp& op, const Command& command, Txn& txn) {
  auto move = findMove(txn, op.inode, command.session, op.token);
  if (!move) move = findInterruptedMove(txn, op.inode, command.session, op.token);
  if (move) abandonMove(txn, op.inode, *move);
  return Outcome{};
}

// The index of a component is part of its objects' IDs, so no later component may have chains.
Result<Outcome> run(const SplitComponentOp& op, const Command& command, Txn& txn) {
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (!record->isRegular()) return Errno(EINVAL);
  auto layout = decodeLayoutOf(*record);
  auto& components = layout.components;
  if (layout.generation != op.generation || op.component >= components.size() ||
      layout.isShared() || isMdsUsingObjects(txn, op.inode))
    return Errno(EAGAIN);
  const auto split = components.begin() + op.component;
  if (!split->instantiated() || op.chains.empty() ||
      std::any_of(std::next(split), components.end(), std::mem_fn(&Component::instantiated)))
    return Errno(EINVAL);
  Component rest = *split;
  split->endBytes = rest.startBytes = op.atBytes;
  striping::setChains(rest, op.chains);
  components.insert(std::next(split), std::move(rest));
  if (!isValid(layout)) return Errno(EINVAL);
  record->layout = striping::encodeLayout(layout);
  putInode(txn, *record);
  logChange(txn, command, {.type = ChangeType::kLayout, .target = op.inode});
  return Outcome{.inode = op.inode};
}

}  // namespace trainfs::mds
