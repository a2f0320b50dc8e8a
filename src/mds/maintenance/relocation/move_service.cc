#include "mds/maintenance/relocation/move_service.h"

#include <sys/stat.h>

#include <cstring>
#include <utility>

#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/maintenance/relocation/move_target.h"
#include "mds/maintenance/relocation/redundancy.h"
#include "mds/maintenance/relocation/unsharing_target.h"
#include "mds/maintenance/relocation/write_pauses.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/shares.h"
#include "striping/move_token.h"

namespace trainfs::mds {
namespace {

// A writer that waits repeats its request at least once a second.
constexpr kj::Duration kWaitingWriterTimeout = 5 * kj::SECONDS;

MoveState refused(int error, std::string message = {}) {
  if (message.empty()) message = std::strerror(error);
  return {.refusal = {error, std::move(message)}};
}

bool hasWriters(const View& view, InodeId inode) {
  return !keysOf(view, byInodePrefix(Relation::kWriter, inode), 1).empty();
}

bool hasSharedObjects(const View& view, InodeId inode) {
  const auto file = findInode(view, inode);
  return file && file->isRegular() && decodeLayoutOf(*file).isShared();
}

Refusal checkMovable(const View& view, const MoveRequest& request, const Node& file) {
  if (!S_ISREG(file.attributes.mode)) return {EINVAL, "not a regular file"};
  if ((request.ifGeneration != 0 && request.ifGeneration != file.layout().generation) ||
      (request.unshare && !file.layout().isShared()))
    return {ESTALE, "its layout has changed meanwhile"};
  if (file.layout().released)
    return {ENODATA, "its data is only in its bucket; run `tfs hsm_restore` on it first"};
  if (view.get(moveKey(request.id.inode))) return {EBUSY, "it is being moved already"};
  const size_t most = request.unshare ? kMovesWithUnsharingMax : kMovesMax;
  if (keysOf(view, kMovesPrefix, most).size() == most)
    return {EBUSY, "its MDT has " + std::to_string(most) + " moves in progress; try later"};
  return {};
}

bool weakensSealed(const Node& file, const Layout& target, const Choices& choices) {
  return isSealed(file.attributes) &&
         losesCopies(file.layout(), target, file.attributes.sizeBytes, choices);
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
  if (request.unshare != isUnsharingToken(id.token) ||
      (request.unshare && (request.dryRun || request.encodeAs)))
    co_return refused(EINVAL);
  if (findMove(*parts_.store.snapshot(), id.inode, id.session, id.token))
    co_return co_await advance(id, Writers::kContinue);
  if (findInterruptedMove(*parts_.store.snapshot(), id.inode, id.session, id.token))
    co_return refused(ECANCELED);
  auto refusal = co_await makeWay(id);
  if (refusal.error != 0) co_return MoveState{.refusal = std::move(refusal)};
  // The release of a file that has just been closed may still wait for the log.
  if (request.encodeAs && hasWriters(*parts_.store.snapshot(), id.inode))
    co_await parts_.commands.settled();
  const auto file = co_await sizeOf_(id.inode);
  if (!file) co_return refused(file.error().code());

  refusal = checkMovable(*parts_.store.snapshot(), request, *file);
  if (refusal.error == 0) {
    refusal = chooseTarget(request, *file);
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
  if (request.unshare) waitingWriters_.erase(id.inode);
  co_return co_await advance(id, Writers::kContinue);
}

kj::Promise<Refusal> MoveService::makeWay(MoveId id) {
  const auto other = findMove(*parts_.store.snapshot(), id.inode);
  const bool isOtherUnsharing = other && isUnsharingToken(other->token);
  if (!isUnsharingToken(id.token)) {
    if ((other && !pauses_.isReachable(other->session)) || isOtherUnsharing ||
        hasWaitingWriter(id.inode))
      co_return Refusal{EAGAIN, "another client is moving or copying it"};
    co_return Refusal{};
  }
  if (const auto file = findInode(*parts_.store.snapshot(), id.inode);
      file && isSealed(file->attributes))
    co_return Refusal{EROFS, "it belongs to a snapshot"};
  if (!other || !hasSharedObjects(*parts_.store.snapshot(), id.inode)) co_return Refusal{};
  // A client runs one such move for each file, so it has given up any earlier one of its own.
  const bool isRival = isOtherUnsharing && other->session != id.session;
  if (!isOtherUnsharing) noteWaitingWriter(id.inode);
  if (isRival || featureLevels(*parts_.store.snapshot()).level < kLevelOwnedSnapshots) {
    (void)pauses_.isReachable(other->session);  // evicts a mover that has died
    co_return Refusal{EBUSY, "it is being moved already"};
  }
  co_await parts_.commands.run(InterruptMoveOp{id.inode, other->session, other->token});
  pauses_.end(id.inode, other->token);
  noteEnded(id.inode);
  co_return Refusal{};
}

void MoveService::noteWaitingWriter(InodeId inode) {
  const auto now = parts_.timer.now();
  if (waitingWriters_.size() >= kMovesMax)
    std::erase_if(waitingWriters_, [&](const auto& each) { return each.second <= now; });
  if (waitingWriters_.size() < kMovesMax || waitingWriters_.contains(inode))
    waitingWriters_.insert_or_assign(inode, now + kWaitingWriterTimeout);
}

bool MoveService::hasWaitingWriter(InodeId inode) const {
  const auto found = waitingWriters_.find(inode);
  return found != waitingWriters_.end() && parts_.timer.now() < found->second &&
         hasSharedObjects(*parts_.store.snapshot(), inode);
}

Refusal MoveService::chooseTarget(MoveRequest& request, const Node& file) {
  if (request.unshare) {
    const bool clones =
        request.sameChains && parts_.osts.map().featureLevel >= kLevelOwnedSnapshots;
    return placeUnshared(request.target, file, clones, parts_.choices, parts_.osts);
  }
  if (request.encodeAs) return chooseEncodedTarget(request, file);
  auto refusal = admitTarget(request.target, file, parts_.choices, parts_.osts);
  if (refusal.error != 0) return refusal;
  const PlacementWish wish{.node = request.node, .rack = request.rack, .dryRun = request.dryRun};
  refusal = placeTarget(request.target, file.attributes, wish, true, parts_.choices);
  if (refusal.error == 0 && !request.byAdministrator &&
      weakensSealed(file, request.target, parts_.choices))
    return {EPERM, "it belongs to a snapshot, so only an administrator can lower its copies"};
  return refusal;
}

kj::Promise<MoveState> MoveService::advance(MoveId id, Writers writers) {
  pauses_.end(id.inode, id.token);
  const auto move = findMove(*parts_.store.snapshot(), id.inode, id.session, id.token);
  if (!move) co_return refused(ECANCELED);
  if (isUnsharingToken(id.token)) {
    // The right to write a file does not include pausing its writers.
    if (!hasSharedObjects(*parts_.store.snapshot(), id.inode)) co_return refused(ECANCELED);
  } else if (writers == Writers::kContinue && hasWaitingWriter(id.inode)) {
    co_return refused(ECANCELED);
  }
  MoveState state;
  // An encoding needs no pause either, because the first writer interrupts it.
  if (const auto file = findInode(*parts_.store.snapshot(), id.inode);
      writers != Writers::kContinue && file &&
      (decodeLayoutOf(*file).isShared() || move->target.isEncoded())) {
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
    state.clonable = isUnsharingToken(id.token) &&
                     parts_.osts.map().featureLevel >= kLevelOwnedSnapshots &&
                     hasSameStripes(state.source.layout(), state.target);
    if (state.clonable) co_return state;  // where the source has no chains, it has no data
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

kj::Promise<int> MoveService::commit(MoveCommit request) {
  const MoveId id = request.id;
  // The request may be a repetition of one that is in the log, or has been applied.
  while (pauses_.isCommitting(id.inode)) co_await pauses_.whenOver(id.inode);
  const auto file = loadNode(*parts_.store.snapshot(), id.inode);
  const auto move = findMove(*parts_.store.snapshot(), id.inode, id.session, id.token);
  const bool isFile = file && S_ISREG(file->attributes.mode);
  if (isFile && file->layout().generation == request.generation) co_return 0;
  if (!isFile || !move) co_return ECANCELED;
  // The file may have been sealed since the move began.
  if (!request.byAdministrator && weakensSealed(*file, move->target, parts_.choices))
    co_return EPERM;
  int error = 0;
  if (move->target.isEncoded()) {
    error = co_await commitEncoded(std::move(request), move->target);
  } else if ((request.pause & kSharedSource) != 0) {
    error = co_await commitShared(std::move(request));
  } else if (isUnsharingToken(id.token)) {
    error = EINVAL;
  } else {
    SwapLayoutOp swap{id.inode, id.token, std::move(request.exists)};
    error = co_await pauses_.commit(id.inode, request.pause, std::move(swap), id.session);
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
      !decodeLayoutOf(*file).isEncoded() &&
      holdersOf(*parts_.store.snapshot(), inode, decodeLayoutOf(*file), 2).size() == 1)
    co_await parts_.commands.run(UnshareOp{inode});
  while (pauses_.has(inode)) co_await pauses_.whenOver(inode);
  co_return loadNode(*parts_.store.snapshot(), inode);
}

}  // namespace trainfs::mds
