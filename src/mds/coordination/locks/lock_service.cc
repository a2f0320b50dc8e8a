#include "mds/coordination/locks/lock_service.h"

#include <kj/debug.h>

#include <algorithm>

namespace trainfs::mds {

namespace {

kj::Exception waitIsOver() {
  return KJ_EXCEPTION(DISCONNECTED, "the lock wait has ended or was replaced by a newer request");
}

}  // namespace

kj::Promise<void> LockService::settled() {
  ++unsettled_;
  KJ_DEFER(--unsettled_);
  while (!sessions_.allKnown()) co_await sessions_.whenAllKnown();
}

int LockService::tryLock(const Session& session, const FileLock& lock) {
  auto locked = table_.tryLock({session.id, lock});
  answerEnded();
  return locked.errnoOrZero();
}

std::optional<LockRequest> LockService::conflict(const Session& session,
                                                 const FileLock& lock) const {
  return table_.conflict({session.id, lock});
}

kj::Promise<int> LockService::lock(std::shared_ptr<Session> session, FileLock lock,
                                   uint64_t number) {
  auto& own = tickets_[session->id];
  if (!own.contains(number) && own.size() >= kLockWaitsPerSessionMax) co_return ENOLCK;
  auto ticket = ticketOf(session->id, number);
  auto call = ++waits_.at(ticket).call;
  co_await settled();
  auto wait = waits_.find(ticket);
  if (wait == waits_.end() || wait->second.call != call) kj::throwFatalException(waitIsOver());
  if (!table_.waits(ticket)) {
    auto granted = table_.lock({session->id, lock}, ticket);
    if (!granted || *granted) forget(ticket);
    answerEnded();
    if (!granted || *granted) co_return granted.errnoOrZero();
  }
  auto answer = kj::newPromiseAndFulfiller<int>();
  waits_.at(ticket).answer = kj::mv(answer.fulfiller);
  co_return co_await answer.promise;
}

// Once it does not wait any more, the same lock can be had at once exactly if it had been granted.
kj::Promise<int> LockService::giveUp(std::shared_ptr<Session> session, FileLock lock,
                                     uint64_t number) {
  auto& own = tickets_[session->id];
  if (auto found = own.find(number); found != own.end()) {
    auto ticket = found->second;
    table_.cancel(ticket);
    forget(ticket);
  }
  if (!sessions_.allKnown()) {
    if (lock.kind == LockKind::kWhole) unlock(*session, lock);  // as if it had been tried
    co_return EINTR;
  }
  auto locked = table_.tryLock({session->id, lock});
  answerEnded();
  co_return locked.errnoOrZero() == EAGAIN ? EINTR : locked.errnoOrZero();
}

void LockService::unlock(const Session& session, const FileLock& lock) {
  table_.unlock({session.id, lock});
  answerEnded();
}

// ---- waits ----

std::optional<LockRequest> LockService::appenderOf(InodeId file) const {
  const FileLock whole{.inode = file, .kind = LockKind::kAppend, .mode = LockMode::kExclusive};
  return table_.conflict({SessionId{}, whole});
}

std::optional<kj::Promise<void>> LockService::afterAppend(InodeId file, SessionId asker) {
  const auto holder = appenderOf(file);
  if (!holder || holder->session == asker) return std::nullopt;
  std::erase_if(appendWaits_, [](AppendWait& wait) { return !wait.ended->isWaiting(); });
  auto ended = kj::newPromiseAndFulfiller<void>();
  appendWaits_.push_back({*holder, kj::mv(ended.fulfiller)});
  return kj::mv(ended.promise);
}

LockTicket LockService::ticketOf(SessionId session, uint64_t number) {
  auto [entry, isNew] = tickets_[session].try_emplace(number, lastTicket_ + 1);
  if (isNew) waits_.emplace(++lastTicket_, Wait{.session = session, .number = number});
  return entry->second;
}

void LockService::forget(LockTicket ticket) {
  auto wait = waits_.find(ticket);
  if (auto& answer = wait->second.answer; answer.get() != nullptr) answer->reject(waitIsOver());
  tickets_[wait->second.session].erase(wait->second.number);
  waits_.erase(wait);
}

void LockService::answerEnded() {
  std::erase_if(appendWaits_, [this](AppendWait& wait) {
    const auto holder = appenderOf(wait.holder.lock.inode);
    const bool goesOn = holder && holder->session == wait.holder.session &&
                        holder->lock.owner == wait.holder.lock.owner;
    if (!goesOn) wait.ended->fulfill();
    return !goesOn;
  });
  for (auto [ticket, error] : table_.takeEnded()) {
    auto answer = kj::mv(waits_.at(ticket).answer);
    forget(ticket);
    if (answer.get() != nullptr) answer->fulfill(kj::mv(error));
  }
}

// ---- sessions ----

bool LockService::reclaim(const Session& session, const std::vector<FileLock>& locks) {
  for (auto& lock : locks)
    if (!table_.restore({session.id, lock})) return false;
  return true;
}

void LockService::drop(SessionId session) {
  table_.drop(session);
  auto own = tickets_[session];
  for (auto [number, ticket] : own) forget(ticket);
  tickets_.erase(session);
  answerEnded();
}

bool LockService::wantedFrom(const Session& session) const {
  const auto isForIt = [&](const AppendWait& wait) { return wait.holder.session == session.id; };
  if (std::ranges::any_of(appendWaits_, isForIt)) return true;
  return session.known ? table_.wantedFrom(session.id) : unsettled_ != 0;
}

}  // namespace trainfs::mds
