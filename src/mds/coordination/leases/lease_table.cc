#include "mds/coordination/leases/lease_table.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds {

namespace {

Recall recallOfEverything() {
  return {Kept::kEverything, kNoInode};
}

// Counts a recall. True: there were too many in a row.
bool isTooOften(uint8_t& recallsInRow) {
  if (recallsInRow < LeaseTable::kRecallsInRowMax) ++recallsInRow;
  return recallsInRow == LeaseTable::kRecallsInRowMax;
}

// The same for an inode that is recalled from `holders` sessions.
bool isTooOften(DelegationIndex::Delegation& delegation, size_t holders) {
  const uint64_t worth =
      std::min(delegation.filePages * DelegationIndex::kPageBytes / LeaseTable::kBytesPerRecall,
               LeaseTable::kSparingRecallsMax / holders);
  if (delegation.inodeRecalls < UINT16_MAX) ++delegation.inodeRecalls;
  return delegation.inodeRecalls >= std::max<uint64_t>(worth, LeaseTable::kRecallsInRowMax);
}

}  // namespace

// ---- grants ----

DelegationIndex::Delegation* LeaseTable::delegate(SessionId session, InodeId directory) {
  if (markedByOthers(session, {Mark::kWhole, directory, {}}) ||
      ledger_.owes(session, {Kept::kDirectory, directory}) ||
      ledger_.owes(session, recallOfEverything()))
    return nullptr;
  if (size() >= sizeMax_ - (sizeMax_ / kReserveShare) &&
      index_.find(session, directory) == nullptr &&
      (index_.exceedsShare(session) || size() >= sizeMax_))
    return nullptr;
  auto& delegation = index_.obtain(session, directory);
  delegation.isRecent = true;
  if (!inodeContention_.has(directory)) delegation.inodeRecalls = 0;
  return &delegation;
}

// In a contended directory an existing name is still granted, by itself. That costs a recall only
// if this very name changes, and a client that may not cache the new name of its own rename has to
// invalidate all entries in its kernel.
bool LeaseTable::keepName(SessionId session, InodeId directory, const std::string& name,
                          bool exists) {
  bool contended = nameContention_.has(directory);
  nameContention_.noteUse(directory, session, false);
  if (contended && !exists) return false;
  if (markedByOthers(session, {Mark::kName, directory, name}) ||
      markedByOthers(session, {Mark::kName, directory, {}}) ||
      ledger_.owes(session, {Kept::kNames, directory, name}) ||
      ledger_.owes(session, {Kept::kNames, directory}))
    return false;
  auto* delegation = delegate(session, directory);
  if (delegation == nullptr) return false;
  delegation->nameRecalls = 0;
  index_.grantName(session, directory, name, contended);
  return true;
}

bool LeaseTable::keepNames(SessionId session, InodeId directory) {
  nameContention_.noteUse(directory, session, false);
  if (nameContention_.has(directory) || markedByOthers(session, {Mark::kSomeName, directory, {}}) ||
      ledger_.owesNames(session, directory))
    return false;
  auto* delegation = delegate(session, directory);
  if (delegation == nullptr) return false;
  delegation->nameRecalls = 0;
  index_.grantNames(session, directory);
  return true;
}

// The delegation is made even if the inode is refused. A client caches the entry of a remote
// directory, and only a recall of that directory's delegation invalidates it.
bool LeaseTable::keepInode(SessionId session, InodeId directory, InodeId inode, bool listed) {
  if (delegate(session, directory) == nullptr) return false;
  nameContention_.noteUse(inode, session, false);
  if (nameContention_.has(inode) || markedByOthers(session, {Mark::kInode, inode, {}}) ||
      ledger_.owes(session, {Kept::kAttributes, inode}) ||
      ledger_.owes(session, {Kept::kData, inode}))
    return false;
  bool contended = nameContention_.has(directory);
  if (contended && listed) return index_.presumes(session, directory, inode);
  index_.grantInode(session, directory, inode, contended || inodeContention_.has(directory));
  return true;
}

void LeaseTable::noteSubdirectory(SessionId session, InodeId directory) {
  if (auto* delegation = index_.find(session, directory)) delegation->isOnPath = true;
}

void LeaseTable::noteFile(SessionId session, InodeId directory, uint64_t sizeBytes) {
  auto* delegation = sizeBytes == 0 ? nullptr : index_.find(session, directory);
  if (delegation == nullptr) return;
  const uint64_t pages = ((sizeBytes - 1) / DelegationIndex::kPageBytes) + 1;
  delegation->filePages = std::min<uint64_t>(delegation->filePages + pages, UINT16_MAX);
}

uint64_t LeaseTable::bytesCachedByOthers(SessionId session, InodeId directory) {
  uint64_t pages = 0;
  for (const SessionId other : index_.sessionsOf(directory))
    if (other != session) pages += index_.find(other, directory)->filePages;
  return pages * DelegationIndex::kPageBytes;
}

void LeaseTable::grantCreated(SessionId session, InodeId directory, const std::string& name,
                              InodeId inode) {
  index_.obtain(session, directory);
  index_.grantName(session, directory, name, false);
  index_.grantInode(session, directory, inode, false);
}

void LeaseTable::grantEmpty(SessionId session, InodeId directory) {
  index_.obtain(session, directory);
  index_.grantNames(session, directory);
}

bool LeaseTable::fill(SessionId session, InodeId file) {
  if (markedByOthers(session, {Mark::kInode, file, {}})) return false;
  fillers_[file].insert(session);
  return true;
}

// ---- what mutations are changing ----

void LeaseTable::declare(Mutation& mutation, Outdated outdated) {
  if (outdated == mutation.outdated) return;
  admit(mutation, false);
  markAll(mutation, false);
  mutation.outdated = std::move(outdated);
  markAll(mutation, true);
  for (auto& name : mutation.outdated.names)
    nameContention_.noteUse(name.directory, mutation.by, true);
}

void LeaseTable::admit(Mutation& mutation, bool admitted) {
  if (std::exchange(mutation.admitted, admitted) == admitted) return;
  for (auto& name : mutation.outdated.names)
    mark({Mark::kAdmitted, name.directory, {}}, mutation.by, admitted);
}

void LeaseTable::markAll(const Mutation& mutation, bool set) {
  for (auto& name : mutation.outdated.names) {
    mark({Mark::kName, name.directory, name.text}, mutation.by, set);
    mark({Mark::kSomeName, name.directory, {}}, mutation.by, set);
    if (name.whole) mark({Mark::kWhole, name.directory, {}}, mutation.by, set);
  }
  for (auto& changed : mutation.outdated.inodes)
    mark({Mark::kInode, changed.inode, {}}, mutation.by, set);
}

void LeaseTable::mark(const MarkKey& key, SessionId by, bool set) {
  if (set) {
    ++marks_[key][by];
    return;
  }
  auto found = marks_.find(key);
  auto own = found->second.find(by);
  if (--own->second == 0) found->second.erase(own);
  if (found->second.empty()) marks_.erase(found);
}

bool LeaseTable::markedByOthers(SessionId session, const MarkKey& key) const {
  auto found = marks_.find(key);
  return found != marks_.end() && (found->second.size() > 1 || !found->second.contains(session));
}

bool LeaseTable::isAdmittedIn(SessionId session, InodeId directory) const {
  auto found = marks_.find({Mark::kAdmitted, directory, {}});
  return found != marks_.end() && found->second.contains(session);
}

// ---- recalls ----

std::optional<Recall> LeaseTable::revoke(const Mutation& mutation) {
  auto& [names, inodes] = mutation.outdated;
  if (names.empty() && inodes.empty()) return std::nullopt;
  revokeEverything(mutation.by);
  // Until then the index is incomplete.
  if (ledger_.othersOwe(mutation.by, recallOfEverything())) return recallOfEverything();
  const auto before = ledger_.added();
  for (auto& name : names) revokeName(mutation.by, name);
  for (auto& changed : inodes) revokeInode(mutation.by, changed);
  if (auto recalls = ledger_.added() - before; recalls != 0) {
    // A change of owner has names in any number of directories. It counts for the first and last.
    if (!names.empty()) nameContention_.noteRecalls(names.front().directory, mutation.by, recalls);
    if (!names.empty() && names.back().directory != names.front().directory)
      nameContention_.noteRecalls(names.back().directory, mutation.by, recalls);
  }
  return pending(mutation);
}

void LeaseTable::revokeEverything(SessionId by) {
  std::erase_if(keepingEverything_, [&](SessionId session) {
    if (session != by) ledger_.add(session, recallOfEverything());
    return session != by;
  });
}

void LeaseTable::revokeName(SessionId by, const Outdated::Name& name) {
  const auto directory = name.directory;
  if (name.whole) {
    for (auto session : index_.sessionsOf(directory))
      if (session != by) revokeDirectory(session, directory);
    return;
  }
  const Recall all{Kept::kNames, directory}, one{Kept::kNames, directory, name.text};
  if (name.text.empty()) {
    for (auto session : index_.takeNames(by, directory)) ledger_.add(session, all);
    return;
  }
  auto cachers = index_.takeName(by, directory, name.text);
  for (auto session : cachers.tracked) ledger_.add(session, one);
  bool contended = nameContention_.has(directory);
  for (auto session : cachers.presumed) {
    bool often = isTooOften(index_.find(session, directory)->nameRecalls);
    bool takeAll = (often || contended) && !isAdmittedIn(session, directory);
    if (takeAll) index_.clearNames(session, directory);
    ledger_.add(session, takeAll ? all : one);
  }
}

void LeaseTable::revokeInode(SessionId by, const Outdated::Changed& changed) {
  const Recall recall{changed.data ? Kept::kData : Kept::kAttributes, changed.inode};
  for (auto directory : changed.directories) {
    auto cachers = index_.takeInode(by, directory, changed.inode, changed.data);
    for (auto session : cachers.tracked) ledger_.add(session, recall);
    for (auto session : cachers.presumed) {
      ledger_.add(session, recall);
      if (isTooOften(*index_.find(session, directory), cachers.presumed.size()) &&
          !isAdmittedIn(session, directory))
        revokeDirectory(session, directory);
    }
    if (!cachers.presumed.empty())
      inodeContention_.noteRecalls(directory, by, cachers.presumed.size());
  }
  if (changed.data) revokePages(by, changed.inode);
}

void LeaseTable::revokeDirectory(SessionId session, InodeId directory) {
  index_.erase(session, directory);
  ledger_.add(session, {Kept::kDirectory, directory});
}

void LeaseTable::revokePages(SessionId by, InodeId file) {
  revokeEverything(by);
  auto found = fillers_.find(file);
  if (found == fillers_.end()) return;
  std::erase_if(found->second, [&](SessionId session) {
    if (session != by) ledger_.add(session, {Kept::kData, file});
    return session != by;
  });
  if (found->second.empty()) fillers_.erase(found);
}

std::optional<Recall> LeaseTable::pendingPages(SessionId by, InodeId file) const {
  for (auto& recall : {recallOfEverything(), Recall{Kept::kData, file}})
    if (ledger_.othersOwe(by, recall)) return recall;
  return std::nullopt;
}

std::optional<Recall> LeaseTable::pending(const Mutation& mutation) const {
  if (ledger_.empty()) return std::nullopt;
  std::optional<Recall> found;
  auto owed = [&](Recall recall) {
    if (ledger_.othersOwe(mutation.by, recall)) found = std::move(recall);
    return found.has_value();
  };
  for (auto& [directory, name, whole] : mutation.outdated.names) {
    if (name.empty()) found = ledger_.namesOthersOwe(mutation.by, directory);
    if (found || owed({Kept::kDirectory, directory}) || owed({Kept::kNames, directory}) ||
        owed({Kept::kNames, directory, name}))
      return found;
  }
  for (auto& changed : mutation.outdated.inodes) {
    if (owed({Kept::kData, changed.inode}) || owed({Kept::kAttributes, changed.inode}))
      return found;
    for (auto directory : changed.directories)
      if (owed({Kept::kDirectory, directory})) return found;
  }
  return found;
}

bool LeaseTable::isLosingDirectory(const Mutation& mutation) const {
  return std::ranges::any_of(mutation.outdated.names, [&](auto& name) {
    return ledger_.owes(mutation.by, {Kept::kDirectory, name.directory});
  });
}

// ---- sessions and directories ----

void LeaseTable::mayKeepEverything(SessionId session) {
  keepingEverything_.insert(session);
  reclaiming_.erase(session);
}

void LeaseTable::awaitReclaim(SessionId session) {
  keepingEverything_.insert(session);
  reclaiming_.insert(session);
}

// What it caches is still valid: no other session could change anything while it was awaited.
bool LeaseTable::reclaim(SessionId session, const Reclaim& reclaim) {
  if (reclaiming_.erase(session) == 0 || size() + reclaim.delegations.size() > sizeMax_)
    return false;
  for (auto [directory, newest] : reclaim.delegations) {
    index_.obtain(session, directory);
    index_.grantAll(session, directory, newest);
    if (newest != kNoInode) noteFile(session, directory, kReclaimedBytes);
  }
  for (auto file : reclaim.filled) fillers_[file].insert(session);
  keepingEverything_.erase(session);
  ledger_.answered(session, recallOfEverything());
  return true;
}

void LeaseTable::drop(SessionId session) {
  keepingEverything_.erase(session);
  reclaiming_.erase(session);
  for (auto file = fillers_.begin(); file != fillers_.end();) {
    file->second.erase(session);
    file = file->second.empty() ? fillers_.erase(file) : std::next(file);
  }
  index_.eraseSession(session);
  ledger_.drop(session);
}

void LeaseTable::shed(SessionId session, size_t most) {
  for (auto directory : index_.leastUsed(session, most))
    if (!isAdmittedIn(session, directory)) revokeDirectory(session, directory);
}

void LeaseTable::endPeriod() {
  nameContention_.endPeriod();
  inodeContention_.endPeriod();
}

}  // namespace trainfs::mds
