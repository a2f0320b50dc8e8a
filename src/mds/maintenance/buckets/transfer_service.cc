#include "mds/maintenance/buckets/transfer_service.h"

#include <kj/debug.h>

#include <utility>
#include <vector>

#include "mds/base/system.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/leases/outdated.h"
#include "mds/maintenance/buckets/file_checks.h"
#include "mds/maintenance/buckets/task_service.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/placement.h"

namespace trainfs::mds {
namespace {

// Then the agent's client repeats the request.
constexpr kj::Duration kFillPlacementWait = 500 * kj::MILLISECONDS;
// Keeps a BeginFillsOp far below kCommandBytesMax.
constexpr size_t kBatchedLayoutBytesMax = kKiB;
// Files of a batch that go to the same chains, and so share frames and syncs. It is a prime, so
// that placement in turn still reaches all chains.
constexpr size_t kFillsPerPlacement = 13;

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

bool canShareChains(const View& view, const BeginFillOp& earlier, const InodeRecord& file,
                    const Layout& placed) {
  const auto other = findInode(view, earlier.inode);
  return other && decodeLayoutOf(*other).components == decodeLayoutOf(file).components &&
         file.attributes.sizeBytes <= earlier.layout.components.front().endBytes &&
         striping::shapeOf(placed) == striping::shapeOf(earlier.layout);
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
  if (!noteFill(*session, fill)) co_return ENFILE;
  reply.setFill(fill.value);
  co_return 0;
}

bool TransferService::noteFill(Session& session, InodeId fill) {
  unopened_.insert({fill, {session.id, parts_.leases.clock().now() + kUnopenedFillLifetime}});
  filling_.notify();
  return parts_.sessions.opened(session, {.inode = fill, .writing = true});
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
  noteRestored(op);
  co_return 0;
}

void TransferService::noteRestored(const CommitFillOp& op) {
  statistics_.restoredFiles.add();
  statistics_.restoredBytes.add(op.origin.sizeBytes);
  tasks_.noteRestored(op.inode, op.origin.sizeBytes);
}

// ---- restores of many small files ----

Status TransferService::checkFills(Fills fills) const {
  if (!hasSafeBuckets(*parts_.store.snapshot())) return Errno(EOPNOTSUPP);
  if (fills.size() > rpc::bucket::FILLS_MAX) return Errno(E2BIG);
  for (const auto each : fills)
    if (!parts_.mdts.isHere(InodeId{each.getInode()}) ||
        !isValid(decodeBucketOrigin(each.getOrigin())))
      return Errno(EINVAL);
  return Done{};
}

Status TransferService::planFill(rpc::bucket::Fill::Reader fill, BeginFillsOp& op) {
  const auto file = findInode(*parts_.store.snapshot(), {fill.getInode()});
  if (!file || !isReleased(*file)) return Errno(ESTALE);
  auto layout = placeFill(*file);
  if (!layout) return layout.error();
  if (layout->components.front().isOnMdt() ||
      striping::encodeLayout(*layout).size() > kBatchedLayoutBytesMax)
    return Errno(ENOTSUP);
  if (op.fills.size() % kFillsPerPlacement != 0 &&
      canShareChains(*parts_.store.snapshot(), op.fills.back(), *file, *layout))
    *layout = op.fills.back().layout;
  op.fills.push_back(
      {{fill.getInode()}, decodeBucketOrigin(fill.getOrigin()), {}, *std::move(layout)});
  return Done{};
}

kj::Promise<int> TransferService::beginFills(std::shared_ptr<Session> session, Fills fills,
                                             Reply::Builder reply) {
  KJ_REQUIRE(!session->isIdle(), "an idle session must renew its lease first");
  const uint64_t attachment = session->attachment;
  if (const auto valid = checkFills(fills); !valid) co_return valid.error().code();
  if (unopened_.size() >= kUnopenedFillsMax) co_return EAGAIN;
  for (const auto each : fills)
    if (const auto file = findInode(*parts_.store.snapshot(), {each.getInode()}))
      if (auto path = tiers_.fetchPathOf(file->parent)) co_await *std::move(path);
  session->requireAttachment(attachment);
  auto outcomes = reply.initFills(fills.size());
  BeginFillsOp op;
  for (size_t i = 0; i < fills.size(); ++i)
    outcomes[i].setError(planFill(fills[i], op).errnoOrZero());
  if (op.fills.empty()) co_return 0;
  // New inode numbers must reach the log in their order.
  const auto build = [&] {
    for (auto& each : op.fills) each.newInode = parts_.choices.newInode();
    return Operation(op);
  };
  const auto outcome = co_await parts_.commands.runBuilt(build, session->id);
  if (outcome.error != 0) co_return outcome.error;
  const auto view = parts_.store.snapshot();
  auto planned = op.fills.begin();
  for (auto each : outcomes) {
    if (each.getError() != 0) continue;
    const auto fill = findInode(*view, (planned++)->newInode);
    if (!fill || !noteFill(*session, fill->attributes.inode)) {
      each.setError(EAGAIN);
      continue;
    }
    each.setFill(fill->attributes.inode.value);
    each.setLayout(kj::arrayPtr(fill->layout.data(), fill->layout.size()).asBytes());
  }
  co_return 0;
}

kj::Promise<int> TransferService::endFills(std::shared_ptr<Session> session, Fills fills,
                                           Reply::Builder reply) {
  if (const auto valid = checkFills(fills); !valid) co_return valid.error().code();
  EndFillsOp op;
  for (const auto each : fills) {
    if (each.getFill() == 0) continue;
    op.fills.push_back({{{each.getInode()}, {each.getFill()}, decodeBucketOrigin(each.getOrigin())},
                        each.getGeneration()});
  }
  if (!op.fills.empty()) {
    const auto outcome = co_await parts_.commands.run(op, session->id);
    if (outcome.error != 0) co_return outcome.error;
    parts_.reaper.kick();
  }
  const auto view = parts_.store.snapshot();
  auto outcomes = reply.initFills(fills.size());
  auto ended = op.fills.begin();
  for (size_t i = 0; i < fills.size(); ++i) {
    const auto file = findInode(*view, {fills[i].getInode()});
    if (file && isReleased(*file)) outcomes[i].setError(EAGAIN);
    if (fills[i].getFill() == 0) continue;
    const CommitFillOp& commit = (ended++)->commit;
    parts_.sessions.released(*session, commit.fill);
    const bool isFirstEnd = unopened_.erase(commit.fill) != 0;
    if (isFirstEnd && file && decodeLayoutOf(*file).source == commit.fill) noteRestored(commit);
  }
  co_return 0;
}

// ---- releases ----

// The agent's own client is recalled too, because it does not know what the request changes.
kj::Promise<int> TransferService::commitRelease(SessionId session, bool sparesOpen,
                                                ReleaseDataOp op, Reply::Builder reply) {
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
    // A client that has opened the file from its cache reports that in its reply to the recall.
    if (sparesOpen && !parts_.sessions.openers(op.inode, kMdsItself, 1).empty()) co_return ETXTBSY;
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
