// Operations' part in asynchronous directory operations: it grants holds and runs batches. See
// docs/design/async-dirops.md.
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "mds/coordination/leases/reserved_quota.h"
#include "mds/maintenance/policy/trash_policy.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/replica/net/session_access.h"
#include "mds/server/service/operations.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/ops/state_machine.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {

namespace {

using Kind = BatchedChange::Kind;

// A hold would cost all of them their caches of the directory.
constexpr size_t kDelegationsRecalledMax = 8;
constexpr uint64_t kCachedBytesRecalledMax = kMiB;
static_assert(kCachedBytesRecalledMax < LeaseTable::kReclaimedBytes);
// Of the layouts in one grant together.
constexpr size_t kStripesPerGrantMax = 16'384;
// Keeps a batch far below kCommandBytesMax. A single unlink never has more.
constexpr size_t kHoldersPerBatchMax = 65'536;

bool admitsAllKinds(const View& view, const HoldRequest& request) {
  return request.writesBehind && featureLevels(view).level >= kLevelWriteBehind;
}

bool costsOthersTooMuch(const View& view, LeaseTable& table, SessionId session, InodeId directory) {
  if (table.contention().has(directory) ||
      table.index().holdersOf(directory) > kDelegationsRecalledMax)
    return true;
  return table.bytesCachedByOthers(session, directory) > kCachedBytesRecalledMax &&
         !isEmpty(view, directory);
}

// A batch that is sent again finds the number used.
bool isStillReserved(const View& view, SessionId session, InodeId inode) {
  const auto reserved = findReservation(view, inode);
  return reserved && reserved->session == session;
}

// The client has cached the file before another one announced a loss in it. The rename then fails
// like any change whose name leads elsewhere.
void applyGuard(RenameGuards& guards, const Session& session, BatchedChange& rename) {
  if (!guards.contains(rename.inode)) return;
  if (!guards.refusesRenameOf(rename.inode, session.clientName))
    return void(guards.admitRename(rename.inode, session.clientName));
  spdlog::warn(
      "the queued rename of inode {:#x} by {} is lost: another client has lost a write of it",
      rename.inode.value, session.clientName);
  rename.inode = kNoInode;
}

// The layouts form a series, unless placement has changed the pool in between.
HoldDirectoryOp holdOperation(const View& view, InodeId directory, const HoldGrant& grant) {
  auto series = LayoutSeries::of(grant.layouts);
  if (!series || featureLevels(view).level < kLevelSmallFiles)
    return {directory, grant.first, grant.layouts};
  return {directory, grant.first, {std::move(series->first)}, std::move(series->moreChains)};
}

}  // namespace

// ---- holds ----

Status Operations::admitHold(const Session& session, const HoldRequest& request) {
  const auto view = parts_.store.snapshot();
  if (featureLevels(*view).level < kLevelAsyncDirops) return Errno(EOPNOTSUPP);
  const auto directory = loadLinkedDirectory(*view, request.directory);
  if (!directory) return directory.error();
  if (!directory->stripes.empty()) return Errno(EXDEV);
  const auto& attributes = directory->attributes;
  if ((attributes.flags & kFlagsAgainstHolds) != 0) return Errno(EPERM);
  auto& leases = parts_.leases;
  if (session.ending || parts_.promised.has(request.directory) ||
      !leases.holds().admits(session.id, request.directory))
    return Errno(EBUSY);
  if (!leases.holds().isHeld(request.directory) &&
      costsOthersTooMuch(*view, leases.table(), session.id, request.directory))
    return Errno(EBUSY);
  if (request.ifAlone)
    for (const SessionId cacher : leases.table().index().sessionsOf(request.directory))
      if (cacher != session.id) return Errno(EBUSY);
  if (request.numbers == 0) return Done{};
  const Attributes file = ownersOfNewFile(attributes, request.uid, request.gid);
  const bool fitsQuotas = admitsAllKinds(*view, request)
                              ? quotasAdmitNumbers(*view, leases.holds(), request.directory, file,
                                                   parts_.mdts.others().size() + 1)
                              : !hasQuotaLimits(*view, file);
  if (!fitsQuotas) return Errno(EDQUOT);
  const auto layout = inheritedLayout(*view, request.directory, parts_.mdts.rootLayout());
  const bool onMdt = !layout.components.empty() && layout.components.front().isOnMdt();
  if (onMdt || (attributes.acls & kHasDefaultAcl) != 0) return Errno(EPERM);
  if (parts_.tiers.needsNames(request.directory)) return Errno(EPERM);
  return Done{};
}

// A layout without chains would need a request at its first write, so it ends the list.
std::vector<Layout> Operations::placeAhead(const Session& session, const HoldRequest& request) {
  auto inherited =
      inheritedLayout(*parts_.store.snapshot(), request.directory, parts_.mdts.rootLayout());
  parts_.tiers.place(inherited, request.directory, std::string_view());
  const size_t wanted = std::min(request.numbers, kNumbersPerGrantMax);
  std::vector<Layout> layouts;
  for (size_t stripes = 0; layouts.size() < wanted && stripes < kStripesPerGrantMax;) {
    auto placed = parts_.choices.place(inherited, session.node);
    if (!placed || !placed->components.front().instantiated()) break;
    for (const auto& component : placed->components)
      stripes += 1 + component.chains.size() + component.ostList.size();
    layouts.push_back(*std::move(placed));
  }
  return layouts;
}

// The session must be able to cache the directory: it decides locally by those caches.
bool Operations::beginHold(const Session& session, InodeId directory) {
  auto node = loadNode(*parts_.store.snapshot(), directory);
  if (!node || !parts_.leases.keepNames(session, directory)) return false;
  lend(session, *node);
  if (node->lease == kNoInode) return false;
  parts_.leases.holds().add(session.id, directory);
  return true;
}

// The MDS spreads the root's new directories over the MDTs.
void Operations::describeGrant(const HoldRequest& request, const Attributes& newFile,
                               HoldGrant& grant) {
  const auto view = parts_.store.snapshot();
  grant.now = parts_.choices.now();
  grant.allKinds = admitsAllKinds(*view, request);
  grant.withRenames = grant.allKinds && featureLevels(*view).level >= kLevelSmallFiles;
  if (!grant.allKinds || grant.layouts.empty()) return;
  grant.forSubdirectories =
      !parts_.tiers.dependsOnPaths() && (request.directory != kRootInode || !parts_.mdts.several());
  grant.room = roomFor(*view, newFile, parts_.sessions.size(), grant.now);
}

kj::Promise<Result<HoldGrant>> Operations::holdDirectory(std::shared_ptr<Session> session,
                                                         HoldRequest request) {
  if (session->holdRequests >= kHoldsPerSessionMax) co_return Errno(EBUSY);
  ++session->holdRequests;
  KJ_DEFER(--session->holdRequests);
  if (session->access) {
    Identity creator{.uid = request.uid, .gid = request.gid};
    session->access->mapIdentity(creator);
    request.uid = creator.uid;
    request.gid = creator.gid;
  }
  const auto attachment = session->attachment;
  const InodeId directory = request.directory;
  auto& leases = parts_.leases;
  while (parts_.choices.clock().awaitsVote()) co_await parts_.choices.clock().changed();
  if (auto path = parts_.tiers.fetchPathOf(directory)) co_await *std::move(path);
  LeaseService::Claim claim(leases, session->id);
  for (;;) {
    if (session->attachment != attachment) co_return Errno(EBUSY);
    if (auto good = admitHold(*session, request); !good) co_return good.error();
    if (leases.holds().isHeld(directory)) break;
    Outdated outdated{.names = {{directory, {}, true}},
                      .inodes = {{directory, directoriesOf(*parts_.store.snapshot(), directory)}}};
    if (claim.covers(std::move(outdated))) break;
    co_await leases.recall(claim);
  }
  HoldGrant grant{.layouts = placeAhead(*session, request)};
  if (request.numbers != 0 && grant.layouts.empty()) co_return Errno(ENOSPC);
  const auto held = loadNode(*parts_.store.snapshot(), directory);
  if (!held) co_return held.error();
  const Attributes newFile = ownersOfNewFile(held->attributes, request.uid, request.gid);
  const bool isNew = !leases.holds().isHeld(directory);
  if (isNew && !beginHold(*session, directory)) co_return Errno(EBUSY);
  if (!grant.layouts.empty()) {
    if (!leases.holds().noteReserved(directory, chargedOwners(newFile))) co_return Errno(EBUSY);
    grant.first = parts_.choices.newInode();
    parts_.choices.skipInodes({grant.first.value + grant.layouts.size()});
  }
  Command command{.session = session->id,
                  .now = parts_.choices.now(),
                  .op = holdOperation(*parts_.store.snapshot(), directory, grant)};
  const auto outcome = co_await parts_.log.append(std::move(command));
  // Over a newer connection the client may have got the hold since. It returns it on a recall.
  if (outcome.error != 0 && isNew && session->attachment == attachment)
    leases.holds().end(session->id, directory);
  if (outcome.error != 0) co_return Errno(outcome.error);
  describeGrant(request, newFile, grant);
  co_return std::move(grant);
}

// The inode of a pending create is not in the store yet, but its number is reserved.
InodeId Operations::holdAgainst(SessionId asker, InodeId asked, const Result<Node>& node) {
  const auto& holds = parts_.leases.holds();
  if (holds.empty()) return kNoInode;
  if (holds.isHeldByOther(asker, asked)) return asked;
  if (node) {
    for (const InodeId directory : {node->attributes.inode, node->parent})
      if (holds.isHeldByOther(asker, directory)) return directory;
  } else if (node.error() == Errno(ESTALE)) {
    const auto reserved = findReservation(*parts_.store.snapshot(), asked);
    if (reserved && holds.isHeldByOther(asker, reserved->directory)) return reserved->directory;
  }
  return kNoInode;
}

InodeId Operations::holdAgainst(SessionId asker, InodeId inode) {
  if (parts_.leases.holds().empty()) return kNoInode;
  return holdAgainst(asker, inode, loadNode(*parts_.store.snapshot(), inode));
}

// ---- batches ----

// Updates the tables in the order of the changes. All of it can be repeated.
void Operations::prepareBatch(Session& session, BatchOp& op, NamesInFlight::Hold& names) {
  auto& holds = parts_.leases.holds();
  const auto keepForHolders = [&](InodeId inode) {
    names.doom(inode);
    if (op.holders.size() > kHoldersPerBatchMax) return;
    for (const SessionId holder : parts_.sessions.holders(inode))
      op.holders.emplace_back(inode, holder);
  };
  for (auto& change : op.changes) {
    const bool isHeld = holds.isHeldBy(session.id, change.directory);
    if (change.kind == Kind::kCreate && isHeld) {
      parts_.leases.table().grantCreated(session.id, change.directory, change.name, change.inode);
      parts_.sessions.opened(session, {change.inode, change.writing});
    } else if (change.makesInode() && isHeld) {
      if (!isStillReserved(*parts_.store.snapshot(), session.id, change.inode)) continue;
      parts_.leases.table().grantCreated(session.id, change.directory, change.name, change.inode);
      if (change.kind != Kind::kMkdir) continue;
      parts_.leases.table().grantEmpty(session.id, change.inode);
      holds.add(session.id, change.inode, change.directory);
    } else if (change.removesInode() && isHeld) {
      keepForHolders(change.inode);
    } else if (change.kind == Kind::kLink && isHeld) {
      parts_.leases.table().grantCreated(session.id, change.directory, change.name, change.inode);
    } else if (change.kind == Kind::kRename && isHeld &&
               holds.isHeldBy(session.id, change.otherDirectory)) {
      parts_.leases.table().grantCreated(session.id, change.otherDirectory, change.newName,
                                         change.inode);
      if (change.replaced != kNoInode) keepForHolders(change.replaced);
      applyGuard(holds.guards(), session, change);
    } else if (change.kind == Kind::kRelease) {
      parts_.sessions.released(session, change.inode);
    } else if (change.kind == Kind::kReturnHold) {
      holds.beginEnd(session.id, change.directory);
    }
  }
}

Result<Node> Operations::describeReported(const Session& session, const ReportOp& report) {
  const auto view = parts_.store.snapshot();
  if (report.stillWriting && !related(*view, Relation::kWriter, session.id, report.inode))
    return Errno(ESTALE);
  auto node = loadNode(*view, report.inode);
  if (!node) return node;
  if (!writtenByOthers(*view, session.id, *node)) lend(session, *node);
  tellRoom(*node);
  return node;
}

// This waits for the log alone. Other clients wait for it, with their names and claims taken.
kj::Promise<BatchReply> Operations::executeBatch(std::shared_ptr<Session> session,
                                                 BatchRequest request) {
  if (featureLevels(*parts_.store.snapshot()).level < featureLevelOfBatch(request.changes))
    co_return BatchReply{.error = EOPNOTSUPP};
  if (auto wait = parts_.trash.prepare(request.changes)) co_await *std::move(wait);
  if (const auto access = session->access) {
    const auto check = access->beginCheck();
    while (!check->screen(request.changes)) co_await check->wait();
  }
  // The end of a session takes over only the write marks of batches that are in the log by then.
  if (session->ending) co_return BatchReply{.error = ESTALE};
  auto names = parts_.names.hold();
  BatchOp op{.changes = request.changes};
  prepareBatch(*session, op, names);
  Command command{.session = session->id, .slot = request.slot, .sequence = request.sequence};
  if (op.holders.size() > kHoldersPerBatchMax) {
    if (!mds::isRepeated(command, *parts_.store.snapshot())) co_return BatchReply{.error = E2BIG};
    op.holders.clear();
  }
  // An earlier release would take away what the holders are about to get.
  parts_.commands.runWhatWaits();
  command.now = parts_.choices.now();
  for (const auto& change : op.changes)
    if (change.kind == Kind::kReport) parts_.recovery.noteReport(change.report);
  command.op = std::move(op);
  command.trashing = parts_.trash.decide(command.op, session->id, 0);
  ++session->batchesInLog;
  KJ_DEFER(--session->batchesInLog);
  const auto outcome = co_await parts_.log.append(std::move(command));
  BatchReply reply{.error = outcome.error, .now = parts_.choices.now()};
  if (outcome.error == ESTALE) co_return std::move(reply);
  reply.retimed = (outcome.value & kRetimed) != 0;
  if ((outcome.value & kSizeToBeAsked) != 0) parts_.recovery.kick();

  bool madeGarbage = outcome.error != 0;
  for (const auto& change : request.changes) {
    madeGarbage |= change.kind == Kind::kUnlink || change.replaced != kNoInode;
    if (change.keepsInode()) parts_.leases.holds().noteMoved(change.inode);
    const bool setsAccess = (change.attributes.mask & (kSetMode | kSetUid | kSetGid)) != 0;
    if (change.kind == Kind::kRmdir || (setsAccess && change.inode == change.directory))
      notePathChange();
    if (change.kind == Kind::kReport) {
      reply.reports.push_back(describeReported(*session, change.report));
    } else if (change.kind == Kind::kReturnHold) {
      parts_.leases.holds().end(session->id, change.directory);
    } else if ((change.kind == Kind::kRelease || change.kind == Kind::kRmdir) &&
               !parts_.store.snapshot()->get(inodeKey(change.inode))) {
      parts_.leases.table().forgetDirectory(change.inode);
      madeGarbage |= change.kind == Kind::kRelease;
    }
  }
  if (madeGarbage) parts_.reaper.kick();
  co_return std::move(reply);
}

}  // namespace trainfs::mds
