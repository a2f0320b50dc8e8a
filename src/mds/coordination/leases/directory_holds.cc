#include "mds/coordination/leases/directory_holds.h"

#include <kj/vector.h>

#include <algorithm>
#include <utility>

#include "trainfs/protocol/batch.h"

namespace trainfs::mds {

bool DirectoryHolds::isHeldBy(SessionId session, InodeId directory) const {
  const auto found = holds_.find(directory);
  return found != holds_.end() && found->second.claim.by == session;
}

bool DirectoryHolds::isHeldByOther(SessionId session, InodeId directory) const {
  const auto found = holds_.find(directory);
  return found != holds_.end() && found->second.claim.by != session;
}

bool DirectoryHolds::admits(SessionId session, InodeId directory) const {
  if (const auto found = holds_.find(directory); found != holds_.end()) {
    const Hold& hold = found->second;
    return hold.claim.by == session && !hold.recalled && !hold.ending;
  }
  const auto now = parts_.clock.now();
  const auto paused = pausedUntil_.find(directory);
  if (now < allPausedUntil_ || (paused != pausedUntil_.end() && now < paused->second)) return false;
  const auto own = bySession_.find(session);
  return own == bySession_.end() || own->second.size() < kHoldsPerSessionMax;
}

// An admitted mutation also keeps the delegation from being shed.
void DirectoryHolds::add(SessionId session, InodeId directory, InodeId madeIn) {
  auto [entry, isNew] = holds_.try_emplace(directory);
  if (!isNew) return;
  Hold& hold = entry->second;
  hold.number = ++added_;
  hold.origin = madeIn == kNoInode ? hold.number : holds_.at(madeIn).origin;
  hold.claim.by = session;
  parts_.table.declare(hold.claim, {.names = {{directory, {}, true}}, .inodes = {{directory}}});
  parts_.table.admit(hold.claim, true);
  bySession_[session].insert(directory);
  tree_.add(directory, madeIn);
}

void DirectoryHolds::beginEnd(SessionId session, InodeId directory) {
  if (isHeldBy(session, directory)) holds_.at(directory).ending = true;
}

void DirectoryHolds::end(SessionId session, InodeId directory) {
  if (!isHeldBy(session, directory)) return;
  auto entry = holds_.extract(directory);
  Hold& hold = entry.mapped();
  parts_.table.declare(hold.claim, {});
  tree_.remove(directory);
  hold.ended.notify();
  if (hold.recalled) pausedUntil_.insert_or_assign(directory, parts_.clock.now() + kPause);
  for (const auto& owner : hold.owners) {
    const auto found = reserving_.find(owner);
    found->second.erase(directory);
    if (found->second.empty()) reserving_.erase(found);
  }
  auto& own = bySession_[session];
  own.erase(directory);
  if (own.empty()) bySession_.erase(session);
}

void DirectoryHolds::drop(SessionId session) {
  const auto own = bySession_.find(session);
  if (own == bySession_.end()) return;
  if (const auto ended = parts_.sessions.find(session))
    abandoned_.add(
        {ended->clientName, parts_.clock.now(), parts_.options.wallClock(), own->second});
  for (const InodeId directory : std::set(own->second)) end(session, directory);
}

size_t DirectoryHolds::countOf(SessionId session) const {
  const auto own = bySession_.find(session);
  return own == bySession_.end() ? 0 : own->second.size();
}

bool DirectoryHolds::noteReserved(InodeId directory, std::span<const QuotaOwner> owners) {
  auto& known = holds_.at(directory).owners;
  const auto isKnown = [&](QuotaOwner owner) { return known.contains(owner); };
  if (!known.empty()) return isKnown(kAnyOwner) || std::ranges::all_of(owners, isKnown);
  known.insert(owners.begin(), owners.end());
  for (const auto& owner : owners) reserving_[owner].insert(directory);
  return true;
}

size_t DirectoryHolds::countReserving(QuotaOwner owner, InodeId except) const {
  size_t count = 0;
  for (const auto& key : {owner, kAnyOwner})
    if (const auto found = reserving_.find(key); found != reserving_.end())
      count += found->second.size() - found->second.count(except);
  return count;
}

InodeId DirectoryHolds::findReserving(QuotaOwner owner) const {
  for (const auto& key : {owner, kAnyOwner})
    if (const auto found = reserving_.find(key); found != reserving_.end())
      return *found->second.begin();
  return kNoInode;
}

bool DirectoryHolds::recall(InodeId directory) {
  const auto found = holds_.find(directory);
  if (found == holds_.end()) return false;
  if (!std::exchange(found->second.recalled, true))
    parts_.tasks.add(insist(directory, found->second.number));
  return true;
}

InodeId DirectoryHolds::recallConflicts(SessionId by, const Outdated& outdated) {
  InodeId conflict;
  if (holds_.empty()) return conflict;
  auto take = [&](InodeId directory) {
    if (recall(directory)) conflict = directory;
  };
  for (const auto& name : outdated.names)
    if (isHeldByOther(by, name.directory)) take(name.directory);
  for (const auto& changed : outdated.inodes) {
    for (const InodeId directory : changed.directories)
      if (isHeldByOther(by, directory)) take(directory);
    // The holder orders its own changes of entries. Anything else may change what files inherit.
    if (std::ranges::count(outdated.names, changed.inode, &Outdated::Name::directory) == 0)
      take(changed.inode);
    // Any reserved layout may come from the default of the root.
    if (changed.inode == kRootInode && changed.data) {
      allPausedUntil_ = parts_.clock.now() + kPause;
      for (const auto& [directory, hold] : holds_) take(directory);
    }
  }
  return conflict;
}

kj::Promise<void> DirectoryHolds::returned(InodeId directory) {
  if (!recall(directory)) return kj::READY_NOW;
  return holds_.at(directory).ended.wait();
}

// A queued mkdir adds a hold whose changes may follow in a later batch, so this looks again. Holds
// that were requested later do not count, or a busy client could delay it without end.
kj::Promise<void> DirectoryHolds::returnedWithin(InodeId top, SessionId by, uint64_t newest) {
  for (;;) {
    kj::Vector<kj::Promise<void>> returns;
    for (const InodeId directory : tree_.within(top))
      if (const Hold& hold = holds_.at(directory); hold.claim.by != by && hold.origin <= newest)
        returns.add(returned(directory));
    if (returns.empty()) co_return;
    co_await kj::joinPromises(returns.releaseAsArray());
  }
}

void DirectoryHolds::noteMoved(InodeId inode) {
  tree_.noteMoved(inode);
  guards_.noteMoved(inode);
}

void DirectoryHolds::takeLossNotices(const Session& session, activity::LossNotices notices) {
  announced_.replace(session.id, session.clientName, std::move(notices), parts_.clock.now());
}

kj::Promise<void> DirectoryHolds::insist(InodeId directory, uint64_t number) {
  auto& clock = parts_.clock;
  auto since = clock.now();
  uint64_t askedOn = 0;  // Session::attachment
  for (;;) {
    const auto found = holds_.find(directory);
    if (found == holds_.end() || found->second.number != number) co_return;
    auto ended = found->second.ended.wait();
    if (auto session = parts_.sessions.find(found->second.claim.by); session && !session->ending) {
      // A stalled log is not the client's fault.
      if (session->batchesInLog != 0) since = clock.now();
      if (session->lastRenewal + parts_.options.clientTerm <= clock.now() ||
          since + parts_.options.silenceMax <= clock.now())
        evict_(session, "it did not return a held directory in time");
      else if (std::exchange(askedOn, session->attachment) != session->attachment)
        ask(*session, directory);
    }
    co_await ended.exclusiveJoin(clock.afterDelay(parts_.options.tick));
  }
}

// If the call fails, the client resumes its session and is asked again.
void DirectoryHolds::ask(Session& session, InodeId directory) {
  auto request = KJ_UNWRAP_OR(session.callback, return).recallHoldRequest();
  request.setDirectory(directory.value);
  parts_.tasks.add(request.send().ignoreResult().catch_([](kj::Exception&&) {}));
}

void DirectoryHolds::tick() {
  const auto now = parts_.clock.now();
  std::erase_if(pausedUntil_, [&](const auto& pause) { return pause.second <= now; });
  abandoned_.expire(now);
  announced_.expire(now);
}

}  // namespace trainfs::mds
