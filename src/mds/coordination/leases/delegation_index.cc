#include "mds/coordination/leases/delegation_index.h"

#include <algorithm>
#include <tuple>

namespace trainfs::mds {

// ---- delegations ----

DelegationIndex::Delegation* DelegationIndex::find(SessionId session, InodeId directory) {
  auto own = sessions_.find(session);
  if (own == sessions_.end()) return nullptr;
  auto found = own->second.find(directory);
  return found == own->second.end() ? nullptr : &found->second;
}

DelegationIndex::Delegation& DelegationIndex::obtain(SessionId session, InodeId directory) {
  auto [entry, isNew] = sessions_[session].try_emplace(directory);
  if (isNew) {
    directories_[directory].withoutNames.emplace(kNoInode, session);
    ++delegations_;
  }
  return entry->second;
}

void DelegationIndex::erase(SessionId session, InodeId directory) {
  auto* delegation = find(session, directory);
  if (delegation == nullptr) return;
  unlink(session, directory, *delegation);
  sessions_[session].erase(directory);
}

void DelegationIndex::eraseDirectory(InodeId directory) {
  for (auto session : sessionsOf(directory)) erase(session, directory);
}

void DelegationIndex::eraseSession(SessionId session) {
  auto gone = sessions_.extract(session);
  if (gone.empty()) return;
  for (const auto& [directory, delegation] : gone.mapped()) unlink(session, directory, delegation);
}

void DelegationIndex::unlink(SessionId session, InodeId directory, const Delegation& delegation) {
  auto& entry = directories_.at(directory);
  entry.setOf(delegation).erase({delegation.newest, session});
  --delegations_;
  if (!entry.withNames.empty() || !entry.withoutNames.empty()) return;
  forgetTracked(entry);
  directories_.erase(directory);
}

void DelegationIndex::summarize(SessionId session, InodeId directory, bool names, InodeId newest) {
  auto& delegation = sessions_.at(session).at(directory);
  if (delegation.names == names && delegation.newest == newest) return;
  auto& entry = directories_.at(directory);
  auto node = entry.setOf(delegation).extract({delegation.newest, session});
  delegation.names = names;
  delegation.newest = node.value().first = newest;
  entry.setOf(delegation).insert(std::move(node));
}

// A session without a delegation caches nothing, even if a tracked item still lists it.
void DelegationIndex::widen(SessionId session, InodeId directory, bool names, InodeId newest) {
  const auto* delegation = find(session, directory);
  if (delegation == nullptr || ((delegation->names || !names) && delegation->newest >= newest))
    return;
  summarize(session, directory, delegation->names || names, std::max(delegation->newest, newest));
}

std::vector<SessionId> DelegationIndex::sessionsOf(InodeId directory) const {
  std::vector<SessionId> sessions;
  auto found = directories_.find(directory);
  if (found == directories_.end()) return sessions;
  for (const auto* set : {&found->second.withNames, &found->second.withoutNames})
    for (auto [newest, session] : *set) sessions.push_back(session);
  return sessions;
}

size_t DelegationIndex::holdersOf(InodeId directory) const {
  const auto found = directories_.find(directory);
  if (found == directories_.end()) return 0;
  return found->second.withNames.size() + found->second.withoutNames.size();
}

// It ranks a sample. A directory on a path comes last, because the client's kernel may drop
// everything below it. Of those, newer ones go first: they are usually further down.
std::vector<InodeId> DelegationIndex::leastUsed(SessionId session, size_t most) {
  constexpr size_t kSampleFactor = 4, kSampleLeast = 16, kSparse = 16;
  const auto found = sessions_.find(session);
  if (found == sessions_.end()) return {};
  auto& own = found->second;
  if (own.bucket_count() > kSparse * (own.size() + 1)) own.rehash(0);
  most = std::min(most, own.size());
  const size_t wanted = std::min(own.size(), std::max(most * kSampleFactor, kSampleLeast));
  using Rank = std::tuple<bool, bool, uint64_t>;
  std::vector<std::pair<Rank, InodeId>> sample;
  for (size_t bucket = hand_; sample.size() < wanted; hand_ = ++bucket) {
    const size_t index = bucket % own.bucket_count();
    for (auto at = own.begin(index); at != own.end(index); ++at) {
      auto& [directory, delegation] = *at;
      const uint64_t order = delegation.isOnPath ? ~directory.value : sample.size();
      sample.emplace_back(
          Rank{delegation.isOnPath, std::exchange(delegation.isRecent, false), order}, directory);
    }
  }
  std::ranges::sort(sample);
  std::vector<InodeId> directories(most);
  for (size_t i = 0; i < most; ++i) directories[i] = sample[i].second;
  return directories;
}

bool DelegationIndex::exceedsShare(SessionId session) {
  const size_t own = sessions_[session].size();
  return own * sessions_.size() > delegations_;
}

size_t DelegationIndex::delegations(SessionId session) const {
  auto own = sessions_.find(session);
  return own == sessions_.end() ? 0 : own->second.size();
}

// ---- grants ----

void DelegationIndex::grantName(SessionId session, InodeId directory, const std::string& name,
                                bool track) {
  bool isTracked = findName(directories_.at(directory), name) != nullptr;
  if (isTracked || (track && !obtain(session, directory).names)) {
    list(trackName(directory, name).holders, session);
    mergeOldest();
  } else {
    widen(session, directory, true, kNoInode);
  }
}

void DelegationIndex::grantNames(SessionId session, InodeId directory) {
  mergeNames(directory);
  widen(session, directory, true, kNoInode);
}

void DelegationIndex::grantInode(SessionId session, InodeId directory, InodeId inode, bool track) {
  bool isTracked = findInode(directories_.at(directory), inode) != nullptr;
  if (isTracked || (track && obtain(session, directory).newest < inode)) {
    auto& tracked = trackInode(directory, inode);
    list(tracked.holders, session);
    trackedHolders_ -= tracked.dataHolders.erase(session);
    mergeOldest();
  } else {
    widen(session, directory, false, inode);
  }
}

void DelegationIndex::grantAll(SessionId session, InodeId directory, InodeId newest) {
  mergeNames(directory);
  if (auto tracked = std::move(directories_.at(directory).tracked))
    for (const auto& [inode, holders] : tracked->inodes) merge(directory, inode, holders);
  widen(session, directory, true, newest);
}

bool DelegationIndex::presumes(SessionId session, InodeId directory, InodeId inode) {
  const auto* delegation = find(session, directory);
  return delegation != nullptr && inode <= delegation->newest &&
         findInode(directories_.at(directory), inode) == nullptr;
}

void DelegationIndex::noteNew(SessionId by, InodeId directory, InodeId inode) {
  auto found = directories_.find(directory);
  if (found == directories_.end()) return;
  size_t sessions = found->second.withNames.size() + found->second.withoutNames.size();
  if (sessions == 1 && find(by, directory) != nullptr) return;
  auto& tracked = trackInode(directory, inode);
  tracked.attributesComplete = tracked.dataComplete = true;
  mergeOldest();
}

// ---- recalls ----

DelegationIndex::Cachers DelegationIndex::takeName(SessionId by, InodeId directory,
                                                   const std::string& name) {
  Cachers cachers;
  auto found = directories_.find(directory);
  if (found == directories_.end()) return cachers;
  auto* tracked = findName(found->second, name);
  bool keptByMutator = false;
  if (tracked == nullptr || !tracked->complete) {
    for (auto [newest, session] : found->second.withNames) {
      ++steps_;
      keptByMutator |= session == by;
      if (session != by) cachers.presumed.push_back(session);
    }
  }
  if (tracked == nullptr && cachers.presumed.empty()) return cachers;
  tracked = &trackName(directory, name);
  tracked->complete = true;
  if (keptByMutator) list(tracked->holders, by);
  takeOthers(tracked->holders, by, directory, cachers.tracked);
  mergeOldest();
  return cachers;
}

DelegationIndex::Cachers DelegationIndex::takeInode(SessionId by, InodeId directory, InodeId inode,
                                                    bool data) {
  Cachers cachers;
  auto found = directories_.find(directory);
  if (found == directories_.end()) return cachers;
  auto* tracked = findInode(found->second, inode);
  bool keptByMutator = false;
  if (tracked == nullptr || !(data ? tracked->dataComplete : tracked->attributesComplete)) {
    for (const auto* set : {&found->second.withNames, &found->second.withoutNames}) {
      for (auto at = set->lower_bound({inode, SessionId{}}); at != set->end(); ++at) {
        ++steps_;
        keptByMutator |= at->second == by;
        if (at->second != by) cachers.presumed.push_back(at->second);
      }
    }
  }
  if (tracked == nullptr && cachers.presumed.empty()) return cachers;
  tracked = &trackInode(directory, inode);
  tracked->attributesComplete = true;
  tracked->dataComplete |= data;
  if (keptByMutator) list(tracked->holders, by);
  takeOthers(tracked->holders, by, directory, cachers.tracked);
  if (data) {
    takeOthers(tracked->dataHolders, by, directory, cachers.tracked);
  } else {
    for (auto session : cachers.tracked) list(tracked->dataHolders, session);
  }
  mergeOldest();
  return cachers;
}

std::vector<SessionId> DelegationIndex::takeNames(SessionId by, InodeId directory) {
  std::vector<SessionId> sessions;
  auto found = directories_.find(directory);
  if (found == directories_.end()) return sessions;
  mergeNames(directory);
  for (auto [newest, session] : found->second.withNames) {
    ++steps_;
    if (session != by) sessions.push_back(session);
  }
  for (auto session : sessions) clearNames(session, directory);
  return sessions;
}

void DelegationIndex::clearNames(SessionId session, InodeId directory) {
  if (const auto* delegation = find(session, directory))
    summarize(session, directory, false, delegation->newest);
}

void DelegationIndex::takeOthers(Sessions& from, SessionId by, InodeId directory,
                                 std::vector<SessionId>& to) {
  for (auto at = from.begin(); at != from.end();) {
    ++steps_;
    if (*at == by) {
      ++at;
      continue;
    }
    if (find(*at, directory) != nullptr) to.push_back(*at);
    at = from.erase(at);
    --trackedHolders_;
  }
}

// ---- tracked items ----

DelegationIndex::TrackedName* DelegationIndex::findName(Directory& directory,
                                                        const std::string& name) {
  if (!directory.tracked) return nullptr;
  auto found = directory.tracked->names.find(name);
  return found == directory.tracked->names.end() ? nullptr : &found->second;
}

DelegationIndex::TrackedInode* DelegationIndex::findInode(Directory& directory, InodeId inode) {
  if (!directory.tracked) return nullptr;
  auto found = directory.tracked->inodes.find(inode);
  return found == directory.tracked->inodes.end() ? nullptr : &found->second;
}

DelegationIndex::TrackedName& DelegationIndex::trackName(InodeId directory,
                                                         const std::string& name) {
  auto& tracked = directories_.at(directory).tracked;
  if (!tracked) tracked = std::make_unique<Tracked>();
  auto [entry, isNew] = tracked->names.try_emplace(name);
  if (isNew) trackOrder_.push_back({.directory = directory, .inode = kNoInode, .name = name});
  return entry->second;
}

DelegationIndex::TrackedInode& DelegationIndex::trackInode(InodeId directory, InodeId inode) {
  auto& tracked = directories_.at(directory).tracked;
  if (!tracked) tracked = std::make_unique<Tracked>();
  auto [entry, isNew] = tracked->inodes.try_emplace(inode);
  if (isNew) trackOrder_.push_back({.directory = directory, .inode = inode, .name = {}});
  return entry->second;
}

void DelegationIndex::list(Sessions& sessions, SessionId session) {
  if (sessions.insert(session).second) ++trackedHolders_;
}

void DelegationIndex::forgetTracked(Directory& directory) {
  auto tracked = std::move(directory.tracked);
  if (!tracked) return;
  for (const auto& [name, entry] : tracked->names) trackedHolders_ -= entry.holders.size();
  for (const auto& [inode, entry] : tracked->inodes)
    trackedHolders_ -= entry.holders.size() + entry.dataHolders.size();
}

// The caller removes the item.
void DelegationIndex::merge(InodeId directory, const TrackedName& name) {
  for (auto session : name.holders) widen(session, directory, true, kNoInode);
  trackedHolders_ -= name.holders.size();
}

void DelegationIndex::merge(InodeId directory, InodeId inode, const TrackedInode& tracked) {
  for (const auto* sessions : {&tracked.holders, &tracked.dataHolders}) {
    for (auto session : *sessions) widen(session, directory, false, inode);
    trackedHolders_ -= sessions->size();
  }
}

void DelegationIndex::mergeNames(InodeId directory) {
  auto& tracked = directories_.at(directory).tracked;
  if (!tracked || tracked->names.empty()) return;
  decltype(tracked->names) names;
  names.swap(tracked->names);
  for (const auto& [name, entry] : names) merge(directory, entry);
}

void DelegationIndex::mergeOldest() {
  for (; tracked() > trackedMax_ && !trackOrder_.empty(); trackOrder_.pop_front()) {
    const auto& item = trackOrder_.front();
    auto found = directories_.find(item.directory);
    if (found == directories_.end() || !found->second.tracked) continue;
    auto& [names, inodes] = *found->second.tracked;
    if (item.inode == kNoInode) {
      if (auto node = names.extract(item.name)) merge(item.directory, node.mapped());
    } else if (auto node = inodes.extract(item.inode)) {
      merge(item.directory, item.inode, node.mapped());
    }
    if (names.empty() && inodes.empty()) found->second.tracked.reset();
  }
}

}  // namespace trainfs::mds
