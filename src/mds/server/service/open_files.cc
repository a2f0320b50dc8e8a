// Operations' dealings with open files.
#include <sys/stat.h>

#include "mds/coordination/leases/outdated.h"
#include "mds/maintenance/relocation/write_pauses.h"
#include "mds/replica/net/session_access.h"
#include "mds/server/service/operations.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

namespace {

// Then the client retries, so that the wait takes none of its request slots.
constexpr auto kPlacementWait = 500 * kj::MILLISECONDS;

}  // namespace

kj::Promise<Result<Node>> Operations::open(std::shared_ptr<Session> session, OpenedFile file) {
  LeaseService::Claim claim(parts_.leases, session->id);
  for (;;) {
    while (parts_.names.doomed(file.inode)) co_await parts_.names.changed(file.inode);
    if (const InodeId held = holdAgainst(session->id, file.inode); held != kNoInode) {
      co_await parts_.leases.holds().returned(held);
      continue;
    }
    if (!file.writing) break;
    if (!claim.covers(outdatedByWriting(*parts_.store.snapshot(), file.inode))) {
      if (!co_await parts_.leases.recall(claim, file.inode)) co_return Errno(EINPROGRESS);
      continue;
    }
    // The replies to the recalls have said which clients execute it.
    if (!parts_.leases.openers().mayBeExecuted(file.inode, session->id)) break;
    if (co_await parts_.leases.isExecuted(file.inode, session->id)) co_return Errno(ETXTBSY);
  }
  auto node = loadNode(*parts_.store.snapshot(), file.inode);
  if (!node) co_return node.error();
  // An orphan belongs to those who had it open when it was unlinked, also if only they knew.
  // `session->opens` does not show that: the reply to a later recall can list this very open.
  if (node->attributes.links == 0 && !isOrphanOf(*session, file.inode)) co_return Errno(ESTALE);
  if (!parts_.sessions.opened(*session, file)) co_return Errno(ENFILE);
  if (file.executing && co_await parts_.leases.openers().isWritten(file.inode, session->id))
    co_return Errno(ETXTBSY);
  // Its writes go to the OSTs, and it may never report them.
  if (file.writing && session->access && session->access->hasForeignPrivileges(file.inode)) {
    const SetAttrOp clear{.inode = file.inode, .mask = kKillPrivileges};
    auto outcome = co_await parts_.commands.run(clear, session->id);
    if (outcome.error != 0) co_return Errno(outcome.error);
  }
  if (file.writing) {
    parts_.leases.opened(session->id, file.inode);
    auto outcome = co_await parts_.commands.run(OpenWriteOp{file.inode}, session->id);
    if (outcome.error != 0) co_return Errno(outcome.error);
  }
  // A pause that begins later finds the mark.
  const bool paused = file.writing && parts_.pauses.has(file.inode);
  auto opened = co_await getattr(kj::mv(session), file.inode);
  if (opened) opened->paused = paused;
  if (opened && file.writing) tellRoom(*opened);
  co_return opened;
}

bool Operations::releaseAtOnce(Session& session, InodeId inode) {
  if (parts_.names.doomed(inode)) return false;
  auto view = parts_.store.snapshot();
  auto record = findInode(*view, inode);
  if (record && record->attributes.links == 0) return false;
  // Not after a last report.
  bool marked = record && related(*view, Relation::kWriter, session.id, inode);
  view = nullptr;
  parts_.sessions.released(session, inode);
  if (marked) parts_.commands.runSoon(ReleaseOp{inode}, session.id);
  return true;
}

kj::Promise<Status> Operations::release(std::shared_ptr<Session> session, InodeId inode) {
  while (parts_.names.doomed(inode)) co_await parts_.names.changed(inode);
  if (releaseAtOnce(*session, inode)) co_return Done{};
  parts_.sessions.released(*session, inode);
  auto outcome = co_await parts_.commands.run(ReleaseOp{inode}, session->id);
  if (outcome.inode == kNoInode) parts_.leases.table().forgetDirectory(inode);
  parts_.reaper.kick();
  if (outcome.error != 0) co_return Errno(outcome.error);
  co_return Done{};
}

kj::Promise<Result<Node>> Operations::instantiate(std::shared_ptr<Session> session, InodeId inode,
                                                  uint8_t component) {
  for (;;) {
    auto node = loadNode(*parts_.store.snapshot(), inode);
    if (!node) co_return node.error();
    auto layout = node->layout();
    if (!S_ISREG(node->attributes.mode) || component >= layout.components.size())
      co_return Errno(EINVAL);
    if (layout.released) co_return Errno(ENODATA);
    auto& wanted = layout.components[component];
    if (wanted.instantiated()) break;
    auto chains = parts_.choices.chains(wanted, session->node);
    // A pause for the writer instead of an error, a lopsided file or fewer copies.
    if (!chains && chains.error() == Errno(EAGAIN)) {
      co_await parts_.osts.placementChanged().exclusiveJoin(
          parts_.mdts.pause(kPlacementWait).then([]() -> kj::Promise<void> {
            return KJ_EXCEPTION(OVERLOADED, "waiting for an OST to place the file on");
          }));
      continue;
    }
    if (!chains) co_return chains.error();
    InstantiateOp op{.inode = inode, .component = component, .chains = *std::move(chains)};
    auto outcome = co_await parts_.commands.run(std::move(op), session->id);
    if (outcome.error != 0) co_return Errno(outcome.error);
    break;
  }
  co_return co_await getattr(kj::mv(session), inode, Size::kMayEstimate);
}

}  // namespace trainfs::mds
