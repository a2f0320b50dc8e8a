#include "mds/coordination/multi_mdt/participant.h"

#include <algorithm>

#include "mds/coordination/leases/outdated.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/txn/stripes_part.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// Between looks at promises, and how old one is before anybody asks.
constexpr kj::Duration kAskEvery = 1 * kj::SECONDS;
constexpr kj::Duration kCopyAgainAfter = 10 * kj::MILLISECONDS;
// Longer changes would hold up who waits for the directory, and the log.
constexpr size_t kNamesMovedAtOnce = 512;
// To who has a name; more do not agree.
constexpr int kMdtsOnTheWay = 4;
// Directories on a way up, within one MDT: more are a loop.
constexpr uint32_t kDepthMax = 1 << 20;

}  // namespace

Holders holdersOf(const Parts& parts, const SessionTable& sessions) {
  Holders holders;
  for (auto& part : parts.inodes)
    if (part.gained.first == kNoInode)
      for (auto session : sessions.holders(part.inode)) holders.emplace_back(part.inode, session);
  return holders;
}

kj::Promise<void> haveForgotten(const Parts& parts, LeaseService::Claim& claim,
                                LeaseService& leases, Store& store) {
  while (!claim.covers(outdatedBy(*store.snapshot(), parts))) co_await leases.recall(claim);
}

kj::Promise<Result<SeenName>> findName(const Participant::Peers& peers, InodeId directory,
                                       std::string name) {
  auto mdt = directory.birthMdt();
  for (int i = 0; i < kMdtsOnTheWay; ++i) {
    auto seen = co_await peers(mdt).seeName(directory, name);
    if (seen.errnoOrZero() == kNameIsElsewhere) break;  // it has just moved
    if (!seen || seen->mdt == mdt) co_return seen;
    mdt = seen->mdt;
  }
  co_return Errno(kPlanAnew);
}

Participant::Participant(const Services& services, Peers peers, FateOf fateOf)
    : services_(services),
      mdt_(mdtIndex(*services.store.snapshot())),
      peers_(std::move(peers)),
      fateOf_(std::move(fateOf)) {
  // Who kept any of it was asked before these promises were made.
  for (auto& [transaction, parts] : promises(*services_.store.snapshot())) {
    auto promise = enter(transaction, std::move(parts));
    promise->claim.covers(outdatedBy(*services_.store.snapshot(), promise->parts));
    promise->made = true;
  }
}

// ---- how things are ----

kj::Promise<Result<SeenName>> Participant::seeName(InodeId inode, std::string name) {
  if (auto good = checkName(name); !good) return Result<SeenName>(good.error());
  if (isUncertain(inode) || services_.leases.holds().recall(inode))
    return Result<SeenName>(Errno(kPlanAnew));
  auto view = services_.store.snapshot();
  auto directory = loadDirectory(*view, inode);
  if (!directory) return Result<SeenName>(directory.error());
  SeenName seen{.mdt = mdt_, .directory = *std::move(directory)};
  auto hash = nameHash(seen.directory.hashSeed, name);
  seen.mdt = striping::mdtOf(seen.directory.stripes, inode, hash);
  if (seen.mdt != mdt_) return Result<SeenName>(std::move(seen));
  if (auto entry = findEntry(*view, seen.directory, name)) {
    seen.entry = entry->record;
    seen.place = placeOfEntry(entry->key).place.cookie();
    return Result<SeenName>(std::move(seen));
  }
  auto free = freeEntryKey(*view, seen.directory, name);
  if (!free) return Result<SeenName>(free.error());
  seen.place = placeOfEntry(*free).place.cookie();
  return Result<SeenName>(std::move(seen));
}

kj::Promise<Result<SeenInode>> Participant::seeInode(InodeId inode) {
  if (isUncertain(inode) || services_.leases.holds().recall(inode))
    return Result<SeenInode>(Errno(kPlanAnew));
  auto view = services_.store.snapshot();
  auto record = loadInode(*view, inode);
  if (!record) return Result<SeenInode>(record.error());
  SeenInode seen{.record = *std::move(record)};
  if (!seen.record.isDirectory()) return Result<SeenInode>(std::move(seen));
  seen.empty = isEmpty(*view, inode);
  seen.acls = aclsOf(*view, seen.record);
  return Result<SeenInode>(std::move(seen));
}

kj::Promise<Result<SeenNames>> Participant::seeNames(InodeId directory, uint64_t first,
                                                     uint64_t end) {
  auto view = services_.store.snapshot();
  auto record = loadDirectory(*view, directory);
  if (!record) return Result<SeenNames>(record.error());
  return Result<SeenNames>(namesBetween(*view, *std::move(record), first, end, kNamesMovedAtOnce));
}

kj::Promise<Result<Ascent>> Participant::ascend(InodeId directory, InodeId wanted) {
  auto view = services_.store.snapshot();
  for (uint32_t depth = 0; depth < kDepthMax; ++depth) {
    if (directory == wanted) return Result<Ascent>(Ascent{.found = true});
    if (directory == kRootInode) return Result<Ascent>(Ascent{});
    auto record = findInode(*view, directory);
    if (!record || record->parent == kNoInode) return Result<Ascent>(Errno(ESTALE));
    if (record->parent.birthMdt() != mdt_) return Result<Ascent>(Ascent{.above = record->parent});
    directory = record->parent;
  }
  return Result<Ascent>(Errno(ELOOP));
}

kj::Promise<Result<Way>> Participant::path(NamePlace at, InodeId root) {
  auto way = wayTo(*services_.store.snapshot(), root, at);
  if (!way || !way->above) co_return way;
  auto above = co_await pathFrom(*way->above, root);
  if (!above) co_return above;
  way->path = above->path + way->path;
  way->above.reset();
  co_return way;
}

// The wait is short, so that the error goes to a caller whose request has not timed out.
kj::Promise<Status> Participant::checkRename(InodeId directory, SessionId by,
                                             std::string clientName) {
  constexpr kj::Duration kHoldsTimeout = 1 * kj::SECONDS;
  auto& holds = services_.leases.holds();
  std::erase_if(waitingRenames_,
                [&](const auto& each) { return each.second.until < services_.timer.now(); });
  const auto earlier = waitingRenames_.extract({directory, clientName});
  const uint64_t newest = earlier ? earlier.mapped().newestHold : holds.newestHold();
  auto returned = holds.returnedWithin(directory, by, newest).then([] { return true; });
  auto timeout = services_.timer.afterDelay(kHoldsTimeout).then([] { return false; });
  if (!co_await returned.exclusiveJoin(kj::mv(timeout))) {
    waitingRenames_.insert({{directory, clientName}, {newest, services_.timer.now() + kHoldsTimeout}});
    co_return Errno(kPlanAnew);
  }
  if (!holds.guards().admitRename(directory, clientName)) co_return Errno(EIO);
  co_return Done{};
}

bool Participant::knows(const NamedInode& name) const {
  auto view = services_.store.snapshot();
  if (name.inode.birthMdt() != mdt_) return isNamedAt(*view, name.at, name.inode);
  auto record = findInode(*view, name.inode);
  return record && hasName(*view, *record, name.at);
}

kj::Promise<std::vector<NamedInode>> Participant::unknownOf(std::vector<NamedInode> names) {
  std::vector<NamedInode> unknown;
  for (auto& name : names) {
    if (isUncertain(name.at.parent) || isUncertain(name.inode)) continue;
    auto owner = mdtOf(*services_.store.snapshot(), name.at);
    if (name.inode.birthMdt() == mdt_ || owner == mdt_) {
      if (!knows(name)) unknown.push_back(name);
    } else if (name.at.parent.birthMdt() == mdt_) {  // who else does not have the name cannot say
      for (auto& one : co_await peers_(owner).unknownOf({name})) unknown.push_back(one);
    }
  }
  co_return unknown;
}

kj::Promise<Quotas> Participant::limitedQuotas(QuotaOwner first) {
  return mds::limitedQuotas(*services_.store.snapshot(), first, kQuotasAtOnce);
}

// ---- promises ----

std::shared_ptr<Participant::Promise> Participant::enter(TransactionId transaction, Parts parts) {
  auto promise = std::make_shared<Promise>(services_.leases, services_.names);
  promise->inodes = services_.promised.take(inodesIn(parts));
  for (auto& entry : parts.entries) promise->names.name(entry.directory, entry.name);
  for (auto& inode : parts.inodes)
    if (inode.gained.first == kNoInode) promise->names.doom(inode.inode);
  promise->parts = std::move(parts);
  promise->since = services_.timer.now();
  promises_[transaction] = promise;
  return promise;
}

void Participant::leave(TransactionId transaction) {
  promises_.erase(transaction);
  changed_.notify();
}

kj::Promise<Status> Participant::prepare(TransactionId transaction, Parts parts) {
  requireWellFormed(parts);
  // Asked again, over a new connection.
  while (promises_.contains(transaction) && !promises_[transaction]->made) co_await changed_.wait();
  if (promises_.contains(transaction)) co_return Done{};
  if (services_.promised.hasAny(inodesIn(parts))) co_return Errno(kPlanAnew);
  auto made = enter(transaction, std::move(parts));
  Status status = Errno(kPlanAnew);
  {
    KJ_DEFER(if (!made->made) leave(transaction));
    status = co_await promise(transaction, *made);
    made->made = status.ok();
  }
  changed_.notify();
  co_return status;
}

kj::Promise<Status> Participant::promise(TransactionId transaction, Promise& promise) {
  co_await haveForgotten(promise.parts, promise.claim, services_.leases, services_.store);
  auto outcome = co_await services_.commands.run(PrepareOp{transaction, promise.parts});
  if (outcome.error != 0) co_return Errno(outcome.error);
  co_return Done{};
}

kj::Promise<void> Participant::settle(TransactionId transaction, bool decided) {
  while (promises_.contains(transaction) && !promises_[transaction]->made) co_await changed_.wait();
  auto found = promises_.find(transaction);
  if (found == promises_.end()) co_return;  // done before
  auto promise = found->second;
  SettleOp settle{.transaction = transaction, .decided = decided};
  if (decided) settle.copies = co_await copies(promise->parts);
  // Sessions may resume until the command is in the log.
  co_await services_.commands.runBuilt([&] {
    settle.holders = holdersOf(promise->parts, services_.sessions);
    return settle;
  });
  leave(transaction);
  if (decided) services_.reaper.kick();
  if (decided && !promise->parts.revivals.empty()) afterRevivals_();
}

// The MDT that leads such a change has the directories, and has changed them.
kj::Promise<std::vector<NewInodePart>> Participant::copies(const Parts& parts) {
  std::vector<NewInodePart> copies;
  for (auto directory : parts.copies) {
    for (;;) {
      auto seen = co_await peers_(directory.birthMdt()).seeInode(directory);
      if (seen) {
        copies.push_back({directory, encodeInode(seen->record), std::move(seen->acls)});
        KJ_ON_SCOPE_FAILURE(spdlog::error("MDT{:04x} sent a malformed record for directory {:x}",
                                          directory.birthMdt(), directory.value));
        requireWellFormed(copies.back());
      }
      if (seen.errnoOrZero() != kPlanAnew) break;
      co_await services_.timer.afterDelay(kCopyAgainAfter);
    }
  }
  co_return copies;
}

kj::Promise<void> Participant::certain(InodeId inode) {
  while (isUncertain(inode)) co_await changed_.wait();
}

bool Participant::isUncertain(InodeId inode) const {
  if (!services_.promised.has(inode)) return false;
  return std::ranges::any_of(promises_, [&](auto& each) {
    return each.second->made && inodesIn(each.second->parts).contains(inode);
  });
}

kj::Promise<void> Participant::run() {
  for (;;) {
    co_await services_.timer.afterDelay(kAskEvery);
    std::vector<TransactionId> old;
    for (auto& [transaction, promise] : promises_)
      if (promise->made && services_.timer.now() - promise->since >= kAskEvery)
        old.push_back(transaction);
    for (auto transaction : old) {
      auto leader = InodeId{transaction}.birthMdt();
      try {
        auto fate = co_await peers_(leader).fate(transaction, mdt_);
        if (fate != Fate::kOpen) co_await settle(transaction, fate == Fate::kDecided);
      } catch (const kj::Exception& exception) {
        spdlog::debug("cannot get the outcome of a cross-MDT transaction from MDT{:04x}: {}",
                      leader, words(exception));
      }
    }
  }
}

}  // namespace trainfs::mds
