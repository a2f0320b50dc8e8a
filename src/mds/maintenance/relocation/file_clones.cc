// How MoveService clones a file, and moves a file whose objects are shared.
#include <utility>

#include "mds/cluster/services/own_commands.h"
#include "mds/coordination/leases/outdated.h"
#include "mds/maintenance/relocation/move_service.h"
#include "mds/maintenance/relocation/redundancy.h"
#include "mds/maintenance/relocation/write_pauses.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/shares.h"
#include "striping/move_token.h"

namespace trainfs::mds {
namespace {

// A client that writes one of them may be waiting for this very move, with a page locked. It asks
// for the layout before it writes, and after a read that fails.
Outdated outdatedByMoving(const View& view, const std::vector<InodeId>& files) {
  Outdated all;
  for (const InodeId file : files) {
    if (!keysOf(view, byInodePrefix(Relation::kWriter, file), 1).empty()) continue;
    for (auto& changed : outdatedByWriting(view, file).inodes)
      all.inodes.push_back(std::move(changed));
  }
  return all;
}

}  // namespace

// The source's readers keep their caches: its objects stay as they are.
kj::Promise<Result<Node>> MoveService::clone(SessionId session, CloneOp op) {
  if (featureLevels(*parts_.store.snapshot()).level < kLevelSnapshots) co_return Errno(EOPNOTSUPP);
  if (!onSameMdt(op.source, op.target)) co_return Errno(EXDEV);
  const auto isDone = [&] {
    const auto target = findInode(*parts_.store.snapshot(), op.target);
    return target && target->attributes.settings == op.settings + 1;
  };
  LeaseService::Claim claim(parts_.leases, session);
  while (!claim.covers(outdatedByWriting(*parts_.store.snapshot(), op.target)))
    if (!co_await parts_.leases.recall(claim, op.target)) co_return Errno(EAGAIN);
  if (!isDone()) {
    const auto pause = co_await pauses_.begin(
        {.inode = op.source, .by = session, .token = op.target.value, .syncs = true});
    if (!pause) co_return Errno(EAGAIN);
    const int error = co_await pauses_.commit(op.source, *pause, op, session);
    if (error != 0 && !isDone()) co_return Errno(error);
  }
  co_return loadNode(*parts_.store.snapshot(), op.target);
}

kj::Promise<int> MoveService::commitShared(MoveCommit request) {
  const auto [inode, session, token] = request.id;
  const auto file = findInode(*parts_.store.snapshot(), inode);
  const auto move = findMove(*parts_.store.snapshot(), inode, session, token);
  if (!file || !file->isRegular() || !move) co_return ECANCELED;
  const auto source = decodeLayoutOf(*file);
  if (!source.isShared()) co_return EAGAIN;
  const bool withClones = request.withClones && !isUnsharingToken(token);
  // The manager would move each holder that stays behind to the same pool, with objects of its own.
  // So only the loss of a copy keeps them from following one of its moves.
  const bool weakensClones =
      losesCopies(source, move->target, file->attributes.sizeBytes, parts_.choices) ||
      (request.byAdministrator && isWeaker(source, move->target, parts_.choices, parts_.osts));
  SwapSharedOp op{.swap = {inode, token, std::move(request.exists)},
                  .sharing = static_cast<uint32_t>(request.pause)};
  std::vector<InodeId> moved{inode};
  if (withClones && !weakensClones) {
    moved = holdersOf(*parts_.store.snapshot(), inode, source);
    op.clones = moved;
    std::erase(op.clones, inode);
  }
  // The mover's own caches stay: it may be a truncation that waits with the file locked.
  const SessionId keeper = withClones ? kMdsItself : session;
  co_return co_await swapShared(std::move(op), std::move(moved), session, keeper);
}

kj::Promise<int> MoveService::swapShared(SwapSharedOp op, std::vector<InodeId> moved,
                                         SessionId mover, SessionId keeper) {
  LeaseService::Claim claim(parts_.leases, keeper);
  while (!claim.covers(outdatedByMoving(*parts_.store.snapshot(), moved)))
    co_await parts_.leases.recall(claim);
  const auto outcome = co_await parts_.commands.run(std::move(op), mover);
  co_return outcome.error;
}

}  // namespace trainfs::mds
