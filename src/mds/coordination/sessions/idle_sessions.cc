#include "mds/coordination/sessions/idle_sessions.h"

#include <algorithm>
#include <utility>

#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

static_assert(kIdleOpensMax == rpc::IDLE_OPENS_MAX);

// In lease durations: how long an idle client may take to reconnect once it has lost its
// connection, and to notice that its leader hangs.
constexpr int kIdleReconnectTerms = 2, kIdleFailoverTerms = 30 + kIdleReconnectTerms;

}  // namespace

bool IdleSessions::isAllowed() {
  if (!isAllowed_) isAllowed_ = featureLevels(*parts_.store.snapshot()).level >= kLevelScale;
  return isAllowed_;
}

void IdleSessions::inherit(const std::shared_ptr<Session>& session,
                           const std::vector<InodeId>& opens) {
  std::vector<OpenedFile> files;
  files.reserve(opens.size());
  for (const InodeId inode : opens) files.push_back({inode, false});
  parts_.sessions.known(*session, files);
  session->idleness = Session::Idleness::kStored;
  session->lapsed = session->lostDelegations = true;
  session->expectedAt =
      parts_.leases.clock().now() + parts_.options.clientTerm * kIdleFailoverTerms;
  parts_.tasks.add(storeWakeUp(session));
}

kj::Promise<bool> IdleSessions::begin(std::shared_ptr<Session> session,
                                      std::vector<OpenedFile> opens) {
  // The client counts these as reported, whatever the reply is.
  if (session->ending || !parts_.leases.noteOpens(session, opens)) co_return false;
  session->lastRenewal = parts_.leases.clock().now();
  if (!session->isIdle()) {
    if (session->lapsed || !isAllowed() || !holdsNothing(*session)) co_return false;
    session->idleness = Session::Idleness::kStoring;
    session->lapsed = true;
    session->lostDelegations = false;
    parts_.sessions.updateWatched(*session);
    parts_.maps.setPaused(session->id, true);
    parts_.tasks.add(store(session));
  }
  while (session->idleness == Session::Idleness::kStoring && !session->ending)
    co_await session->changed.wait();
  co_return session->isIdle();
}

bool IdleSessions::holdsNothing(const Session& session) const {
  const auto isWritten = [](const auto& open) { return open.second; };
  return session.requestsInFlight == 0 && !session.reconciling && !session.writesBack &&
         session.programs.empty() && session.opens.size() <= kIdleOpensMax &&
         std::ranges::none_of(session.opens, isWritten) &&
         !parts_.locks.table().isUsedBy(session.id) &&
         parts_.leases.holds().countOf(session.id) == 0 &&
         !parts_.leases.table().ledger().owesAny(session.id) &&
         writtenBy(*parts_.store.snapshot(), session.id).empty();
}

kj::Promise<void> IdleSessions::store(std::shared_ptr<Session> session) {
  IdleSessionOp op{.session = session->id, .opens = {}};
  for (const auto& [inode, writing] : session->opens) op.opens.push_back(inode);
  const auto outcome = co_await parts_.commands.run(std::move(op));
  if (outcome.error != 0) wake(*session);
  if (session->isIdle()) session->idleness = Session::Idleness::kStored;
  session->changed.notify();
  co_await storeWakeUp(session);
}

kj::Promise<void> IdleSessions::storeWakeUp(std::shared_ptr<Session> session) {
  while (session->isIdle() && !session->ending) co_await session->changed.wait();
  while (!session->ending) {
    const auto outcome = co_await parts_.commands.run(LapseOp{session->id, false});
    if (outcome.error == 0) break;
    co_await parts_.timer.afterDelay(parts_.options.retryDelay);
  }
  session->lastRenewal = std::max(session->lastRenewal, parts_.leases.clock().now());
  session->lapsed = false;
  session->changed.notify();
}

void IdleSessions::wake(Session& session) {
  if (!session.isIdle()) return;
  session.idleness = Session::Idleness::kAwake;
  session.lastRenewal = parts_.leases.clock().now();
  parts_.sessions.updateWatched(session);
  parts_.maps.setPaused(session.id, false);
  session.changed.notify();
}

void IdleSessions::detached(Session& session) {
  session.expectedAt =
      parts_.leases.clock().now() + parts_.options.clientTerm * kIdleReconnectTerms;
  parts_.sessions.updateWatched(session);
}

bool IdleSessions::isOverdue(const Session& session) const {
  return session.callback == nullptr &&
         parts_.leases.clock().now() > session.expectedAt + parts_.options.silenceMax;
}

}  // namespace trainfs::mds
