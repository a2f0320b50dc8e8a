#include "mds/coordination/sessions/session_table.h"

#include <algorithm>

namespace trainfs::mds {

std::shared_ptr<Session> SessionTable::add(const SessionRecord& record, kj::TimePoint now) {
  auto session = std::make_shared<Session>();
  session->id = record.id;
  session->epoch = record.epoch;
  session->clientName = record.clientName;
  session->writesBack = record.writesBack;
  session->keyId = record.keyId;
  session->secret = record.secret;
  session->lastRenewal = now;
  sessions_[record.id.value] = watched_[record.id.value] = session;
  unknown_.insert(record.id);
  return session;
}

std::vector<const Session*> SessionTable::page(uint64_t first, size_t most) const {
  std::vector<const Session*> found;
  for (auto at = sessions_.lower_bound(first); at != sessions_.end() && found.size() < most; ++at)
    found.push_back(at->second.get());
  return found;
}

std::shared_ptr<Session> SessionTable::find(SessionId id) const {
  auto found = sessions_.find(id.value);
  return found == sessions_.end() ? nullptr : found->second;
}

void SessionTable::erase(SessionId id) {
  auto session = find(id);
  if (!session) return;
  replaceOpens(*session, {});
  sessions_.erase(id.value);
  watched_.erase(id.value);
  removeUnknown(id);
  session->changed.notify();
}

std::vector<std::shared_ptr<Session>> SessionTable::all() const {
  std::vector<std::shared_ptr<Session>> all;
  all.reserve(sessions_.size());
  for (auto& [id, session] : sessions_) all.push_back(session);
  return all;
}

std::vector<std::shared_ptr<Session>> SessionTable::watched() const {
  std::vector<std::shared_ptr<Session>> watched;
  watched.reserve(watched_.size());
  for (const auto& [id, session] : watched_) watched.push_back(session);
  return watched;
}

void SessionTable::updateWatched(const Session& session) {
  if (session.isIdle() && session.callback != nullptr)
    watched_.erase(session.id.value);
  else if (auto listed = find(session.id))
    watched_[session.id.value] = std::move(listed);
}

bool SessionTable::opened(Session& session, OpenedFile file) {
  if (find(session.id).get() != &session) return true;  // ended meanwhile: nothing to remember
  if (session.opens.size() >= kOpensPerSessionMax && !session.opens.contains(file.inode))
    return false;
  auto [entry, isNew] = session.opens.try_emplace(file.inode, false);
  entry->second |= file.writing;
  if (isNew) openers_.emplace(file.inode.value, session.id.value);
  if (file.executing) {
    session.programs[file.inode] = ++programReports_;
    executors_.emplace(file.inode.value, session.id.value);
  }
  return true;
}

void SessionTable::released(Session& session, InodeId inode) {
  if (session.opens.erase(inode) != 0) openers_.erase({inode.value, session.id.value});
  stoppedExecuting(session, inode);
}

void SessionTable::stoppedExecuting(Session& session, InodeId inode) {
  if (session.programs.erase(inode) != 0) executors_.erase({inode.value, session.id.value});
}

void SessionTable::known(Session& session, const std::vector<OpenedFile>& opens) {
  replaceOpens(session, opens);
  session.known = true;
  removeUnknown(session.id);
}

void SessionTable::replaceOpens(Session& session, const std::vector<OpenedFile>& opens) {
  for (auto& [inode, writing] : session.opens) openers_.erase({inode.value, session.id.value});
  session.opens.clear();
  while (!session.programs.empty()) stoppedExecuting(session, session.programs.begin()->first);
  for (auto& file : opens) opened(session, file);
}

std::vector<SessionId> SessionTable::holders(InodeId inode) const {
  std::vector<SessionId> holders;
  for (auto at = openers_.lower_bound({inode.value, 0});
       at != openers_.end() && at->first == inode.value; ++at)
    holders.push_back({at->second});
  holders.insert(holders.end(), unknown_.begin(), unknown_.end());
  return holders;
}

std::vector<std::shared_ptr<Session>> SessionTable::openers(InodeId inode, SessionId but,
                                                            size_t most) const {
  std::vector<std::shared_ptr<Session>> found;
  for (auto at = openers_.lower_bound({inode.value, 0});
       at != openers_.end() && at->first == inode.value && found.size() < most; ++at)
    if (at->second != but.value) found.push_back(find({at->second}));
  return found;
}

std::shared_ptr<Session> SessionTable::executor(InodeId inode, SessionId but) const {
  for (auto at = executors_.lower_bound({inode.value, 0});
       at != executors_.end() && at->first == inode.value; ++at)
    if (at->second != but.value) return find({at->second});
  return nullptr;
}

bool SessionTable::mayBeOpen(InodeId inode) const {
  auto first = openers_.lower_bound({inode.value, 0});
  return !unknown_.empty() || (first != openers_.end() && first->first == inode.value);
}

kj::Promise<void> SessionTable::whenAllKnown() {
  if (allKnown()) return kj::READY_NOW;
  return allKnown_.wait();
}

void SessionTable::removeUnknown(SessionId id) {
  if (unknown_.erase(id) != 0 && unknown_.empty()) allKnown_.notify();
}

}  // namespace trainfs::mds
