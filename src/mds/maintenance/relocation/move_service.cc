#include "mds/maintenance/relocation/move_service.h"

#include <sys/stat.h>

#include <cstring>
#include <utility>

#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/maintenance/relocation/move_target.h"
#include "mds/maintenance/relocation/write_pauses.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/shares.h"

namespace trainfs::mds {
namespace {

MoveState refused(int error, std::string message = {}) {
  if (message.empty()) message = std::strerror(error);
  return {.refusal = {error, std::move(message)}};
}

bool hasWriters(const View& view, InodeId inode) {
  return !keysOf(view, byInodePrefix(Relation::kWriter, inode), 1).empty();
}

Refusal checkMovable(const View& view, const MoveRequest& request, const Node& file) {
  if (!S_ISREG(file.attributes.mode)) return {EINVAL, "not a regular file"};
  if (request.ifGeneration != 0 && request.ifGeneration != file.layout().generation)
    return {ESTALE, "its layout has changed meanwhile"};
  if (view.get(moveKey(request.id.inode))) return {EBUSY, "it is being moved already"};
  if (keysOf(view, kMovesPrefix, kMovesMax).size() == kMovesMax)
    return {EBUSY, "its MDT has " + std::to_string(kMovesMax) + " moves in progress; try later"};
  return {};
}

}  // namespace

MoveService::MoveService(const PolicyParts& parts, WritePauses& pauses, SizeOf sizeOf)
    : parts_(parts), pauses_(pauses), sizeOf_(std::move(sizeOf)) {}

bool MoveService::isActive() const {
  return parts_.osts.map().featureLevel >= kLevelRelocation;
}

kj::Promise<MoveState> MoveService::begin(MoveRequest request) {
  const MoveId id = request.id;
  if (!isActive())
    co_return refused(EOPNOTSUPP, "moving data needs feature level 5; run `tfs upgrade`");
  if (findMove(*parts_.store.snapshot(), id.inode, id.session, id.token))
    co_return co_await advance(id, Writers::kContinue);
  if (const auto other = findMove(*parts_.store.snapshot(), id.inode);
      other && !pauses_.isReachable(other->session))
    co_return refused(EAGAIN);
  const auto file = co_await sizeOf_(id.inode);
  if (!file) co_return refused(file.error().code());

  auto refusal = checkMovable(*parts_.store.snapshot(), request, *file);
  if (refusal.error == 0) refusal = admitTarget(request.target, *file, parts_.choices, parts_.osts);
  if (refusal.error == 0) {
    const PlacementWish wish{.node = request.node, .rack = request.rack, .dryRun = request.dryRun};
    refusal = placeTarget(request.target, file->attributes, wish, true, parts_.choices);
    if (refusal.error != 0) parts_.choices.moveEnded(id.inode);
  }
  if (refusal.error != 0) co_return MoveState{.refusal = std::move(refusal)};
  if (request.dryRun) co_return MoveState{.source = *file, .target = std::move(request.target)};

  BeginMoveOp op{id.inode, id.token, std::move(request.target), file->layout().generation};
  const auto outcome = co_await parts_.commands.run(std::move(op), id.session);
  if (outcome.error == EBUSY) co_return refused(EBUSY, "it is being moved already");
  if (outcome.error != 0) {
    parts_.choices.moveEnded(id.inode);
    co_return refused(outcome.error);
  }
  co_return co_await advance(id, Writers::kContinue);
}

kj::Promise<MoveState> MoveService::advance(MoveId id, Writers writers) {
  pauses_.end(id.inode, id.token);
  if (!findMove(*parts_.store.snapshot(), id.inode, id.session, id.token))
    co_return refused(ECANCELED);
  MoveState state;
  if (const auto file = findInode(*parts_.store.snapshot(), id.inode);
      writers != Writers::kContinue && file && decodeLayoutOf(*file).isShared()) {
    state.pause = kSharedSource | decodeLayoutOf(*file).sharing;
  } else if (writers != Writers::kContinue) {
    const auto pause = co_await pauses_.begin({.inode = id.inode,
                                               .by = id.session,
                                               .token = id.token,
                                               .replacesObjects = true,
                                               .block = writers == Writers::kBlock});
    if (!pause) co_return refused(pause.error().code());
    state.pause = *pause;
  }
  // First: a writer that leaves meanwhile is then still counted.
  state.written = hasWriters(*parts_.store.snapshot(), id.inode);
  auto source =
      state.pause != 0 ? loadNode(*parts_.store.snapshot(), id.inode) : co_await sizeOf_(id.inode);
  if (source) {
    state.source = *std::move(source);
    state.written = state.written || hasWriters(*parts_.store.snapshot(), id.inode);
    state = co_await describe(id, std::move(state));
  } else {
    state = refused(source.error().code());
  }
  if (state.refusal.error != 0) pauses_.end(id.inode, id.token);
  co_return state;
}

kj::Promise<MoveState> MoveService::describe(MoveId id, MoveState state) {
  for (;;) {
    auto move = findMove(*parts_.store.snapshot(), id.inode, id.session, id.token);
    const auto file = findInode(*parts_.store.snapshot(), id.inode);
    if (!move || !file || !isMoveValid(*move, *file)) co_return refused(ECANCELED);
    state.target = move->target;
    auto refusal = placeTarget(state.target, state.source.attributes, {}, false, parts_.choices);
    if (refusal.error != 0) co_return MoveState{.refusal = std::move(refusal)};
    bool placed = false;
    for (size_t i = 0; i < state.target.components.size(); ++i) {
      const auto& chains = state.target.components[i].chains;
      if (chains == move->target.components[i].chains) continue;
      PlaceMoveOp op{id.inode, id.token, static_cast<uint8_t>(i), chains};
      const auto outcome = co_await parts_.commands.run(std::move(op), id.session);
      if (outcome.error != 0) co_return refused(outcome.error);
      placed = true;
    }
    if (placed) continue;
    state.target = std::move(move->target);
    co_return state;
  }
}

kj::Promise<int> MoveService::commit(MoveId id, uint32_t generation, uint64_t pause,
                                     std::vector<std::pair<uint8_t, uint32_t>> exists,
                                     bool withClones) {
  // The request may be a repetition of one that is in the log, or has been applied.
  while (pauses_.isCommitting(id.inode)) co_await pauses_.whenOver(id.inode);
  const auto file = loadNode(*parts_.store.snapshot(), id.inode);
  if (file && S_ISREG(file->attributes.mode) && file->layout().generation == generation)
    co_return 0;
  SwapLayoutOp swap{id.inode, id.token, std::move(exists)};
  int error = 0;
  if ((pause & kSharedSource) != 0) {
    SwapSharedOp op{.swap = std::move(swap), .sharing = static_cast<uint32_t>(pause)};
    error = co_await commitShared(id.session, std::move(op), withClones);
  } else {
    error = co_await pauses_.commit(id.inode, pause, std::move(swap), id.session);
  }
  if (error == 0) noteEnded(id.inode);
  co_return error;
}

kj::Promise<int> MoveService::end(MoveId id) {
  pauses_.end(id.inode, id.token);
  if (!isActive()) co_return 0;
  const auto outcome = co_await parts_.commands.run(EndMoveOp{id.inode, id.token}, id.session);
  noteEnded(id.inode);
  co_return outcome.error;
}

void MoveService::noteEnded(InodeId inode) {
  if (!parts_.store.snapshot()->get(moveKey(inode))) parts_.choices.moveEnded(inode);
  parts_.reaper.kick();
}

kj::Promise<Result<Node>> MoveService::currentLayout(InodeId inode, bool unshare) {
  if (const auto file = unshare ? findInode(*parts_.store.snapshot(), inode) : std::nullopt;
      file && file->isRegular() && decodeLayoutOf(*file).isShared() &&
      holdersOf(*parts_.store.snapshot(), inode, decodeLayoutOf(*file), 2).size() == 1)
    co_await parts_.commands.run(UnshareOp{inode});
  while (pauses_.has(inode)) co_await pauses_.whenOver(inode);
  co_return loadNode(*parts_.store.snapshot(), inode);
}

}  // namespace trainfs::mds
