#include "mds/maintenance/buckets/transfer_service.h"

#include <kj/debug.h>

#include <utility>
#include <vector>

#include "mds/base/system.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/leases/outdated.h"
#include "mds/maintenance/buckets/file_checks.h"
#include "mds/maintenance/buckets/task_service.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "striping/placement.h"

namespace trainfs::mds {
namespace {

// Then the agent's client repeats the request.
constexpr kj::Duration kFillPlacementWait = 500 * kj::MILLISECONDS;

// The layout of a directory may end before the size of an object, and a read must not fail for
// that.
void coverSize(Layout& layout, uint64_t sizeBytes) {
  if (layout.components.empty() || layout.components.back().endBytes >= sizeBytes) return;
  if (layout.components.back().isOnMdt()) {
    auto rest = striping::defaultLayout().components.front();
    rest.startBytes = layout.components.back().endBytes;
    layout.components.push_back(std::move(rest));
  }
  layout.components.back().endBytes = kExtentEof;
}

}  // namespace

// ---- restores ----

// No node is preferred: the readers are elsewhere than the agent.
Result<Layout> TransferService::placeFill(const InodeRecord& file) {
  const uint64_t sizeBytes = file.attributes.sizeBytes;
  Layout shape{.components = decodeLayoutOf(file).components};
  coverSize(shape, sizeBytes);
  tiers_.place(shape, file.attributes.inode, sizeBytes);
  auto layout = parts_.choices.place(shape, {});
  if (!layout) return layout;
  for (auto& component : layout->components) {
    if (component.isOnMdt() || component.instantiated() || component.startBytes >= sizeBytes)
      continue;
    auto chains = parts_.choices.chains(component, {});
    if (!chains) return chains.error();
    striping::setChains(component, *std::move(chains));
  }
  return layout;
}

kj::Promise<int> TransferService::beginFill(std::shared_ptr<Session> session, InodeId inode,
                                            Origin origin, Reply::Builder reply) {
  const uint64_t attachment = session->attachment;
  if (unopened_.size() >= kUnopenedFillsMax) co_return EAGAIN;
  if (const auto file = findInode(*parts_.store.snapshot(), inode))
    if (auto path = tiers_.fetchPathOf(file->parent)) co_await *std::move(path);
  Result<Layout> layout = Errno(EAGAIN);
  for (const auto deadline = parts_.timer.now() + kFillPlacementWait;;) {
    const auto file = findInode(*parts_.store.snapshot(), inode);
    const auto record = findOrigin(*parts_.store.snapshot(), inode);
    if (!file || !isReleased(*file) || !record || record->origin != origin) co_return ESTALE;
    layout = placeFill(*file);
    if (layout.errnoOrZero() != EAGAIN) break;
    if (parts_.timer.now() >= deadline)
      kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "waiting for an OST to place the file on"));
    co_await parts_.osts.placementChanged().exclusiveJoin(parts_.timer.atTime(deadline));
  }
  if (!layout) {
    reply.setMessage("the MDS cannot place the file on OSTs; see 'tfs df' and 'tfs osts'");
    co_return layout.error().code();
  }
  session->requireAttachment(attachment);
  // New inode numbers must reach the log in their order.
  InodeId fill;
  const auto build = [&] {
    fill = parts_.choices.newInode();
    return Operation(BeginFillOp{inode, origin, fill, *layout});
  };
  const auto outcome = co_await parts_.commands.runBuilt(build, session->id);
  if (outcome.error != 0) co_return outcome.error;
  unopened_.insert({fill, {session->id, parts_.leases.clock().now() + kUnopenedFillLifetime}});
  filling_.notify();
  if (!parts_.sessions.opened(*session, {.inode = fill, .writing = true})) co_return ENFILE;
  reply.setFill(fill.value);
  co_return 0;
}

// If the session has resumed since, the client has not listed the fill, which is then removed.
bool TransferService::opensFill(const Session& session, InodeId inode) {
  const auto found = unopened_.find(inode);
  if (found == unopened_.end() || found->second.session != session.id) return false;
  unopened_.erase(found);
  return session.opens.contains(inode) && !session.reconciling &&
         related(*parts_.store.snapshot(), Relation::kWriter, session.id, inode);
}

kj::Promise<void> TransferService::run() {
  for (;;) {
    while (unopened_.empty()) co_await filling_.wait();
    co_await parts_.timer.afterDelay(kUnopenedFillLifetime / 4);
    std::vector<std::pair<InodeId, SessionId>> abandoned;
    for (const auto& [fill, unopened] : unopened_)
      if (unopened.deadline <= parts_.leases.clock().now())
        abandoned.emplace_back(fill, unopened.session);
    for (const auto& [fill, owner] : abandoned) {
      const auto session = parts_.sessions.find(owner);
      if (unopened_.erase(fill) == 0 || !session) continue;
      parts_.sessions.released(*session, fill);
      co_await parts_.commands.run(ReleaseOp{fill}, owner);
      parts_.reaper.kick();
    }
  }
}

kj::Promise<int> TransferService::commitFill(SessionId session, CommitFillOp op,
                                             Reply::Builder reply) {
  const auto before = findInode(*parts_.store.snapshot(), op.inode);
  const auto outcome = co_await parts_.commands.run(op, session);
  if (outcome.error == EINVAL)
    reply.setMessage("the unnamed file is not this session's, or was not synced at its full size");
  if (outcome.error != 0 || !before || !isReleased(*before)) co_return outcome.error;
  statistics_.restoredFiles.add();
  statistics_.restoredBytes.add(op.origin.sizeBytes);
  tasks_.noteRestored(op.inode, op.origin.sizeBytes);
  co_return 0;
}

// ---- releases ----

// The agent's own client is recalled too, because it does not know what the request changes.
kj::Promise<int> TransferService::commitRelease(SessionId session, ReleaseDataOp op,
                                                Reply::Builder reply) {
  LeaseService::Claim claim(parts_.leases, kMdsItself);
  for (;;) {
    auto view = parts_.store.snapshot();
    const auto file = findBucketFile(*view, op.inode);
    if (!file || !file->record || file->record->origin != op.origin) co_return ESTALE;
    if (file->released) co_return 0;
    if (const auto refusal = checkReleasable(*view, *file); refusal.error != 0) {
      reply.setMessage(refusal.message);
      co_return refusal.error;
    }
    if (file->sizeBytes == 0) co_return 0;
    if (claim.covers(outdatedByWriting(*view, op.inode))) break;
    view = nullptr;
    co_await parts_.leases.recall(claim);
  }
  const auto outcome = co_await parts_.commands.run(op, session);
  if (outcome.error != 0) co_return outcome.error;
  statistics_.releasedFiles.add();
  parts_.reaper.kick();
  co_return 0;
}

// ---- exports ----

void TransferService::describeFile(InodeId inode, Reply::Builder reply) {
  if (const auto file = findBucketFile(*parts_.store.snapshot(), inode))
    encode(*file, reply.initFile());
}

kj::Promise<int> TransferService::beginExport(std::shared_ptr<Session> session, BeginExportOp op,
                                              Reply::Builder reply) {
  const uint64_t attachment = session->attachment;
  if (!isValid(Origin{.bucket = op.bucket, .key = op.key})) co_return EINVAL;
  LeaseService::Claim claim(parts_.leases, kMdsItself);
  while (!claim.covers(outdatedByWriting(*parts_.store.snapshot(), op.inode)))
    co_await parts_.leases.recall(claim);
  // The agent has repeated the request then, and this one would cancel that attempt.
  session->requireAttachment(attachment);
  op.attempt = systemRandom() | 1;
  const auto outcome = co_await parts_.commands.run(op, session->id);
  if (outcome.error == EBUSY) reply.setMessage("it is open for writing");
  if (outcome.error != 0) co_return outcome.error;
  describeFile(op.inode, reply);
  reply.setExportId(outcome.value);
  reply.setAttempt(op.attempt);
  co_return reply.hasFile() ? 0 : ESTALE;
}

int TransferService::checkExport(InodeId inode, uint64_t attempt) {
  const auto view = parts_.store.snapshot();
  const auto record = findOrigin(*view, inode);
  const bool isCurrent = record && attempt != 0 && record->attempt == attempt;
  return isCurrent && checkUnwritten(*view, inode).error == 0 ? 0 : ECANCELED;
}

kj::Promise<int> TransferService::commitExport(SessionId session, CommitExportOp op,
                                               Reply::Builder reply) {
  if (!isValid(op.origin)) co_return EINVAL;
  const auto outcome = co_await parts_.commands.run(op, session);
  if (outcome.error != 0) co_return outcome.error;
  statistics_.exportedFiles.add();
  describeFile(op.inode, reply);
  co_return 0;
}

}  // namespace trainfs::mds
