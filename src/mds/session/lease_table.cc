#include "mds/session/lease_table.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds {

namespace {

void add(std::vector<Recall>& recalls, Recall recall) {
  if (std::ranges::find(recalls, recall) == recalls.end()) recalls.push_back(recall);
}

}  // namespace

// ---- what a session is told ----

bool LeaseTable::keepName(SessionId session, InodeId directory, const std::string& name) {
  auto* delegation = lendNames(session, directory, name);
  if (delegation != nullptr) delegation->recalledNames.erase(name);
  return delegation != nullptr;
}

bool LeaseTable::keepNames(SessionId session, InodeId directory) {
  auto* delegation = lendNames(session, directory, {});
  if (delegation != nullptr) delegation->recalledNames.clear();
  return delegation != nullptr;
}

// `name` empty: any of it. Null: they are not lent.
LeaseTable::Delegation* LeaseTable::lendNames(SessionId session, InodeId directory,
                                              const std::string& name) {
  if (changing(changingNames_, directory, {session, name})) return nullptr;
  auto* delegation = delegate(session, directory);
  if (delegation == nullptr || delegation->namesLeaving) return nullptr;
  delegation->names = true;
  delegation->nameRecallsInRow = 0;
  return delegation;
}

bool LeaseTable::keepInode(SessionId session, InodeId directory, InodeId inode) {
  if (changing(changingInodes_, inode, {session, {}})) return false;
  if (isTakingBack(session, directory)) return false;
  auto* delegation = delegate(session, directory);
  if (delegation == nullptr) return false;
  delegation->newest = std::max(delegation->newest, inode);
  delegation->recalled.erase(inode);
  return true;
}

// What it keeps is still true: nobody else could change anything while it might keep anything.
bool LeaseTable::reclaim(SessionId session, const Reclaim& reclaim) {
  auto awaited = everything_.find(session);
  if (awaited == everything_.end() || awaited->second != Until::kReclaimed) return false;
  everything_.erase(awaited);
  auto& own = bySession_[session];
  for (auto [directory, newest] : reclaim.delegations)
    if (own.insert(directory).second)
      byDirectory_[directory].push_back({.session = session, .names = true, .newest = newest});
  for (auto file : reclaim.filled) fillers_[file][session] = 0;  // before every write that waits
  return true;
}

const LeaseTable::Delegation* LeaseTable::find(SessionId session, InodeId directory) const {
  auto& delegations = of(directory);
  auto at = std::ranges::find(delegations, session, &Delegation::session);
  return at == delegations.end() ? nullptr : &*at;
}

LeaseTable::Delegation* LeaseTable::find(SessionId session, InodeId directory) {
  return const_cast<Delegation*>(std::as_const(*this).find(session, directory));
}

bool LeaseTable::Delegation::keeps(InodeId inode, bool data) const {
  if (inode > newest) return false;
  auto found = recalled.find(inode);
  return found == recalled.end() || (data && found->second == Kept::kAttributes);
}

LeaseTable::Delegation* LeaseTable::delegate(SessionId session, InodeId directory) {
  auto* delegation = find(session, directory);
  if (delegation == nullptr) {
    bySession_[session].insert(directory);
    delegation = &byDirectory_[directory].emplace_back(Delegation{.session = session});
  }
  if (delegation->leaving) return nullptr;
  delegation->recallsInRow = 0;
  return delegation;
}

bool LeaseTable::fill(SessionId session, InodeId file) {
  if (changing(changingInodes_, file, {session, {}})) return false;
  fillers_[file][session] = ++clock_;
  return true;
}

LeaseTable::Keepers LeaseTable::fillers(SessionId by, InodeId file, uint64_t since) const {
  Keepers fillers;
  if (auto found = fillers_.find(file); found != fillers_.end())
    for (auto [session, at] : found->second)
      if (session != by && at <= since) fillers[session] = {{Kept::kData, file}};
  for (auto [session, until] : everything_)
    if (session != by) fillers[session] = {{Kept::kEverything, kNoInode}};
  return fillers;
}

void LeaseTable::forgetPages(SessionId session, InodeId file, uint64_t askedAt) {
  auto found = fillers_.find(file);
  if (found == fillers_.end()) return;
  auto own = found->second.find(session);
  if (own != found->second.end() && own->second <= askedAt) found->second.erase(own);
  if (found->second.empty()) fillers_.erase(found);
}

// ---- changes ----

void LeaseTable::begin(SessionId by, const Outdated& outdated) {
  for (auto& name : outdated.names)
    changingNames_[name.directory].push_back({by, name.text, name.whole});
  for (auto& changed : outdated.inodes) changingInodes_[changed.inode].push_back({by, {}});
}

void LeaseTable::end(SessionId by, const Outdated& outdated) {
  for (auto& name : outdated.names)
    unmark(changingNames_, name.directory, {by, name.text, name.whole});
  for (auto& changed : outdated.inodes) {
    unmark(changingInodes_, changed.inode, {by, {}});
    if (!changed.goes) continue;
    // Numbers of inodes are not used again: nothing has to be remembered of those that are gone.
    for (auto directory : changed.directories)
      if (auto found = byDirectory_.find(directory); found != byDirectory_.end())
        for (auto& delegation : found->second) delegation.recalled.erase(changed.inode);
  }
}

void LeaseTable::unmark(Changers& changers, InodeId inode, const Changer& by) {
  auto found = changers.find(inode);
  auto at = std::ranges::find(found->second, by);
  std::swap(*at, found->second.back());
  found->second.pop_back();
  if (found->second.empty()) changers.erase(found);
}

bool LeaseTable::changing(const Changers& changers, InodeId inode, const Changer& by) {
  auto found = changers.find(inode);
  return found != changers.end() && std::ranges::any_of(found->second, [&](auto& other) {
           bool same = by.name.empty() || other.name.empty() || by.name == other.name;
           return same && other.session != by.session;
         });
}

// Afterwards its delegation may not cover any more what it does now.
bool LeaseTable::isTakingBack(SessionId session, InodeId directory) const {
  auto found = changingNames_.find(directory);
  return found != changingNames_.end() && std::ranges::any_of(found->second, [&](auto& other) {
           return other.whole && other.session != session;
         });
}

bool LeaseTable::isChangingNames(SessionId session, InodeId directory) const {
  auto found = changingNames_.find(directory);
  return found != changingNames_.end() &&
         std::ranges::find(found->second, session, &Changer::session) != found->second.end();
}

const LeaseTable::Delegations& LeaseTable::of(InodeId directory) const {
  static const Delegations kNone;
  auto found = byDirectory_.find(directory);
  return found == byDirectory_.end() ? kNone : found->second;
}

LeaseTable::Keepers LeaseTable::keepers(SessionId by, const Outdated& outdated) const {
  Keepers keepers;
  if (outdated == Outdated{}) return keepers;
  auto ask = [&](const Delegation& delegation, InodeId directory, Recall recall) {
    if (delegation.leaving) recall = {Kept::kDirectory, directory};
    add(keepers[delegation.session], recall);
  };
  for (auto& [directory, name, whole] : outdated.names) {
    for (auto& delegation : of(directory))
      if (delegation.session != by && (whole || delegation.keeps(name)))
        ask(delegation, directory,
            whole ? Recall{Kept::kDirectory, directory} : Recall{Kept::kNames, directory, name});
  }
  for (auto& [inode, directories, data, goes] : outdated.inodes)
    for (auto directory : directories)
      for (auto& delegation : of(directory))
        if (delegation.session != by && delegation.keeps(inode, data))
          ask(delegation, directory, {data ? Kept::kData : Kept::kAttributes, inode});
  for (auto& changed : outdated.inodes)
    if (changed.data)
      for (auto& [session, recalls] : fillers(by, changed.inode, clock_))
        add(keepers[session], recalls.front());
  for (auto [session, until] : everything_)
    if (session != by) keepers[session] = {{Kept::kEverything, kNoInode}};
  return keepers;
}

std::vector<Recall> LeaseTable::forgot(SessionId session, const Recall& recall,
                                       const std::vector<InodeId>& directories, uint64_t askedAt) {
  if (recall.what == Kept::kData) forgetPages(session, recall.inode, askedAt);
  if (recall.what == Kept::kEverything) everything_.erase(session);
  if (recall.what == Kept::kDirectory) erase(session, recall.inode);
  std::vector<Recall> more;
  auto count = [&](InodeId directory, Delegation& delegation) {
    bool often = ++delegation.recallsInRow >= kRecallsInRowMax;
    if (delegation.leaving || !(often || delegation.recalled.size() > kRecalledMax)) return;
    if (isChangingNames(session, directory)) return;
    delegation.leaving = true;
    more.push_back({Kept::kDirectory, directory});
  };
  if (recall.what == Kept::kNames)
    if (auto* delegation = find(session, recall.inode)) more = forgotName(*delegation, recall);
  if (recall.what == Kept::kAttributes || recall.what == Kept::kData)
    for (auto directory : directories)
      if (auto* delegation = find(session, directory);
          delegation && delegation->keeps(recall.inode, recall.what == Kept::kData)) {
        delegation->recalled[recall.inode] = recall.what;
        count(directory, *delegation);
      }
  return more;
}

std::vector<Recall> LeaseTable::forgotName(Delegation& delegation, const Recall& recall) {
  if (recall.name.empty()) {
    delegation.names = delegation.namesLeaving = false;
    delegation.recalledNames.clear();
    return {};
  }
  if (!delegation.names) return {};
  delegation.recalledNames.insert(recall.name);
  bool often = ++delegation.nameRecallsInRow >= kRecallsInRowMax ||
               delegation.recalledNames.size() > kRecalledMax;
  bool going = delegation.leaving || delegation.namesLeaving;
  if (!often || going || isChangingNames(delegation.session, recall.inode)) return {};
  delegation.namesLeaving = true;
  return {{Kept::kNames, recall.inode}};
}

bool LeaseTable::leaving(SessionId by, const Outdated& outdated) const {
  return std::ranges::any_of(outdated.names, [&](auto& name) {
    return isTakenBack(by, {Kept::kDirectory, name.directory});
  });
}

bool LeaseTable::isTakenBack(SessionId session, const Recall& recall) const {
  auto* delegation = find(session, recall.inode);
  if (delegation == nullptr) return false;
  return recall.what == Kept::kNames ? delegation->namesLeaving : delegation->leaving;
}

void LeaseTable::erase(SessionId session, InodeId directory) {
  auto found = byDirectory_.find(directory);
  if (found == byDirectory_.end()) return;
  std::erase_if(found->second, [&](auto& each) { return each.session == session; });
  if (found->second.empty()) byDirectory_.erase(found);
  if (auto own = bySession_.find(session); own != bySession_.end()) own->second.erase(directory);
}

void LeaseTable::forgetDirectory(InodeId directory) {
  auto gone = byDirectory_.extract(directory);
  if (gone.empty()) return;
  for (auto& delegation : gone.mapped()) bySession_[delegation.session].erase(directory);
}

void LeaseTable::drop(SessionId session) {
  everything_.erase(session);
  for (auto file = fillers_.begin(); file != fillers_.end();) {
    file->second.erase(session);
    file = file->second.empty() ? fillers_.erase(file) : std::next(file);
  }
  auto own = bySession_.find(session);
  if (own == bySession_.end()) return;
  auto directories = std::move(own->second);
  bySession_.erase(own);
  for (auto directory : directories) erase(session, directory);
}

size_t LeaseTable::delegations(SessionId session) const {
  auto own = bySession_.find(session);
  return own == bySession_.end() ? 0 : own->second.size();
}

}  // namespace trainfs::mds
