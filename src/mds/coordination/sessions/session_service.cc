#include "mds/coordination/sessions/session_service.h"

#include <algorithm>
#include <unordered_set>

#include "auth/grants.h"
#include "mds/coordination/leases/outdated.h"
#include "mds/replica/net/wire.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/snapshot_pins.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

OpenedSession refuse(int error, std::string message) {
  return {.error = error, .message = std::move(message)};
}

std::string describe(const Session& session) {
  return fmt::format("session {} ({})", session.id.value, session.clientName);
}

SessionRecord storedSession(const View& view, SessionId id) {
  auto bytes = view.get(sessionKey(id));
  KJ_ASSERT(bytes.has_value(), "a new session is not in the store", id.value);
  return decodeSession(id, *bytes);
}

BindSessionOp bindingOf(SessionId session, uint64_t keyId) {
  return {session, keyId, auth::randomBytes(auth::kSessionSecretBytes)};
}

// What they have made the client has open, although it does not know yet.
void addMade(const SessionService::Resumption& resumption, const View& view,
             std::vector<OpenedFile>& opens) {
  for (auto [number, sequence] : resumption.creates) {
    auto bytes = view.get(slotKey(resumption.id, number));
    auto slot = bytes ? decodeSlot(*bytes) : SlotRecord{};
    auto inode = slot.outcome.inode;
    if (slot.sequence == sequence && inode != kNoInode)
      opens.push_back({inode, related(view, Relation::kWriter, resumption.id, inode)});
  }
}

}  // namespace

SessionService::SessionService(const Parts& parts)
    : parts_(parts),
      fence_(parts.osts, parts.timer, parts.options, parts.tasks),
      maps_(parts.osts.history(), parts.timer, parts.tasks),
      idle_({parts.store, parts.commands, parts.sessions, parts.locks, parts.leases, maps_,
             parts.timer, parts.options, parts.tasks}),
      ledSince_(parts.leases.clock().now()),
      lastReclaim_(ledSince_) {
  parts_.tasks.add(fence_.run());
  parts_.tasks.add(maps_.run());
  for (auto& record : sessions(*parts_.store.snapshot())) {
    auto session = parts_.sessions.add(record, parts_.leases.clock().now());
    if (record.idleOpens) {
      idle_.inherit(session, *record.idleOpens);
      continue;
    }
    if (record.lapsed) {
      session->lastRenewal -= parts_.options.clientTerm;
      parts_.tasks.add(lapse(session));
    }
    parts_.leases.table().awaitReclaim(record.id);
    spdlog::info("session {} ({}) may resume", record.id.value, record.clientName);
  }
}

// ---- coming ----

kj::Promise<OpenedSession> SessionService::open(OpenSessionOp client, std::vector<OpenedFile> opens,
                                                rpc::ClientCallback::Client callback,
                                                SessionOrigin origin) {
  size_t there = parts_.sessions.size() + admitting_;
  if (there >= parts_.options.sessionsMax)
    co_return refuse(
        EAGAIN, fmt::format("the limit of {} clients is reached (see --max-clients of trainfs-mds)",
                            there));
  // From here on it happens, whether the client still waits or not: the log cannot be asked to
  // forget.
  ++admitting_;
  auto admitted =
      admit(std::move(client), std::move(opens), kj::mv(callback), std::move(origin)).fork();
  parts_.tasks.add(admitted.addBranch().ignoreResult().catch_([](kj::Exception&&) {}));
  co_return co_await admitted.addBranch();
}

kj::Promise<OpenedSession> SessionService::admit(OpenSessionOp client,
                                                 std::vector<OpenedFile> opens,
                                                 rpc::ClientCallback::Client callback,
                                                 SessionOrigin origin) {
  auto& sessions = parts_.sessions;
  Outcome outcome;
  {
    KJ_DEFER(--admitting_);
    outcome = co_await parts_.commands.run(std::move(client));
    if (outcome.error == 0 && origin.actor.key)
      co_await parts_.commands.run(bindingOf({outcome.value}, origin.actor.key->id));
  }
  if (outcome.error != 0) co_return refuse(outcome.error, "the client name is too long");
  SessionId id{outcome.value};
  auto session =
      sessions.add(storedSession(*parts_.store.snapshot(), id), parts_.leases.clock().now());
  if (origin.actor.key && session->keyId == 0) {
    sessions.known(*session, {});
    evict(session, "its key could not be stored");
    co_return refuse(EAGAIN, "the MDS cannot store the session's key now");
  }
  auto attachment = attach(*session, kj::mv(callback), std::move(origin));
  // After an eviction a client opens a new session with files still open.
  sessions.known(*session, opens);
  auto removed = co_await closeRemoved(session);
  co_await writeAgain(session);
  if (!co_await renew(session)) co_return refuse(EAGAIN, "timed out waiting for other clients");
  spdlog::info("{} opened", describe(*session));
  if (!removed.empty())
    spdlog::info("{} has {} open files that were deleted", describe(*session), removed.size());
  co_return OpenedSession{
      .session = session, .attachment = attachment, .removed = std::move(removed)};
}

kj::Promise<void> SessionService::bind(std::shared_ptr<Session> session, uint64_t keyId) {
  const auto outcome = co_await parts_.commands.run(bindingOf(session->id, keyId));
  if (outcome.error != 0 && outcome.error != ESTALE)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "cannot store the key of a session now"));
  const auto view = parts_.store.snapshot();
  const auto bytes = view->get(sessionKey(session->id));
  if (!bytes) co_return;
  auto record = decodeSession(session->id, *bytes);
  session->keyId = record.keyId;
  session->secret = std::move(record.secret);
}

kj::Promise<int> SessionService::bufferWrites(std::shared_ptr<Session> session) {
  if (session->writesBack) co_return 0;
  if (featureLevels(*parts_.store.snapshot()).level < kLevelWriteBehind) co_return EOPNOTSUPP;
  const auto outcome = co_await parts_.commands.run(BufferWritesOp{session->id});
  if (outcome.error == 0) session->writesBack = true;
  co_return outcome.error;
}

kj::Promise<Result<Time>> SessionService::pinSnapshot(SessionId session, InodeId directory,
                                                      Time sealedAt) {
  PinSnapshotOp op{session, directory, sealedAt};
  {
    const auto view = parts_.store.snapshot();
    if (featureLevels(*view).level < kLevelSmallFiles) co_return Errno(EOPNOTSUPP);
    if (const auto record = findInode(*view, directory); record && sealedAt == Time{})
      op.sealedAt = record->attributes.ctime;
    if (const Status allowed = mayPin(*view, op); !allowed) co_return allowed.error();
    if (hasPin(*view, {session, directory})) co_return op.sealedAt;
  }
  const auto outcome = co_await parts_.commands.run(op);
  if (outcome.error != 0) co_return Errno(outcome.error);
  co_return op.sealedAt;
}

// What was removed after the session before this one had ended: nobody kept it for this client, so
// its objects are gone, or will be when those who did keep it have closed it. What is removed from
// now on is kept, for the session is known to have it open; what was decided before is waited for.
kj::Promise<std::vector<InodeId>> SessionService::closeRemoved(std::shared_ptr<Session> session) {
  std::vector<InodeId> opens, removed;
  for (auto [inode, writing] : session->opens) opens.push_back(inode);
  for (auto inode : opens)
    while (parts_.names.doomed(inode)) co_await parts_.names.changed(inode);
  {
    auto view = parts_.store.snapshot();
    auto kept = orphansOf(*view, session->id);
    std::unordered_set<InodeId> ours(kept.begin(), kept.end());
    for (auto inode : opens) {
      auto record = findInode(*view, inode);
      bool there = record && (record->attributes.links != 0 || ours.contains(inode));
      if (!there) removed.push_back(inode);
    }
  }
  for (auto inode : removed) parts_.sessions.released(*session, inode);
  co_return removed;
}

// What it has open for writing others may have begun to keep since the session before this one.
kj::Promise<void> SessionService::writeAgain(std::shared_ptr<Session> session) {
  auto outdated = [&] {
    Outdated all;
    auto view = parts_.store.snapshot();
    for (auto [inode, writing] : session->opens)
      if (writing) all.inodes.push_back(outdatedByWriting(*view, inode).inodes.front());
    return all;
  };
  LeaseService::Claim claim(parts_.leases, session->id);
  while (!claim.covers(outdated())) co_await parts_.leases.recall(claim);
  co_await reconcile(session);
}

kj::Promise<OpenedSession> SessionService::resume(Resumption resumption,
                                                  std::vector<OpenedFile> opens,
                                                  std::vector<FileLock> locks,
                                                  rpc::ClientCallback::Client callback) {
  if (!valid(resumption.id, resumption.epoch)) {
    spdlog::info("session {} cannot resume because it has ended", resumption.id.value);
    co_return refuse(ESTALE, "the session has ended: it timed out or was evicted");
  }
  auto session = parts_.sessions.find(resumption.id);
  // One that was long on its way, over a connection that the client has given up: its list of open
  // files is old, and the client is elsewhere.
  if (resumption.number != 0 && resumption.number <= session->lastResumption)
    kj::throwFatalException(KJ_EXCEPTION(DISCONNECTED,
                                         "the client has already resumed on a newer connection",
                                         resumption.number, session->lastResumption));
  session->lastResumption = resumption.number;
  if (!session->known && !parts_.locks.reclaim(*session, locks)) {
    evict(session, "it reclaimed locks that another client holds");
    co_return refuse(ESTALE, "the session has ended: it reclaimed locks that another client holds");
  }
  auto& leases = parts_.leases;
  if (!session->known) lastReclaim_ = leases.clock().now();
  if (!session->known &&
      !(resumption.reclaim && leases.table().reclaim(session->id, *resumption.reclaim)))
    spdlog::info("{} reclaimed no leases; its whole cache will be recalled", describe(*session));
  auto attachment = attach(*session, kj::mv(callback), std::move(resumption.origin));
  addMade(resumption, *parts_.store.snapshot(), opens);
  parts_.sessions.known(*session, opens);
  co_await reconcile(session);
  if (!co_await renew(session)) co_return refuse(ESTALE, "the session has ended: it was evicted");
  spdlog::info("{} resumed with {} open files and {} delegations", describe(*session),
               session->opens.size(), leases.table().delegations(session->id));
  co_return OpenedSession{.session = session, .attachment = attachment};
}

// Brings the store in line with what the client says it has open. Goes on when nobody waits for it
// any more, and before the next one begins: that one looks into the store for what this one does.
kj::Promise<void> SessionService::reconcile(std::shared_ptr<Session> session) {
  while (session->reconciling) co_await session->changed.wait();
  session->reconciling = true;
  auto reconciled = reconcileNow(session)
                        .attach(kj::defer([session] {
                          session->reconciling = false;
                          session->changed.notify();
                        }))
                        .fork();
  parts_.tasks.add(reconciled.addBranch().catch_([](kj::Exception&&) {}));
  co_await reconciled.addBranch();
}

kj::Promise<void> SessionService::reconcileNow(std::shared_ptr<Session> session) {
  co_await parts_.commands.settled();
  // A removal in the log may list the session as a holder of a file that it does not have open.
  // After the barrier, the store has those orphans.
  if (parts_.names.anyDoomed()) co_await parts_.commands.barrier();
  std::vector<InodeId> written, dropped;
  std::vector<Operation> changes;
  {
    auto view = parts_.store.snapshot();
    written = writtenBy(*view, session->id);
    dropped = orphansOf(*view, session->id);
  }
  std::unordered_set<InodeId> marked(written.begin(), written.end());
  for (auto [inode, writing] : session->opens)
    if (writing && !marked.contains(inode)) changes.push_back(OpenWriteOp{inode});
  auto isOpen = [&](InodeId inode) { return session->opens.contains(inode); };
  std::erase_if(dropped, isOpen);
  std::erase_if(written, isOpen);
  dropped.insert(dropped.end(), written.begin(), written.end());
  for (auto inode : dropped) changes.push_back(ReleaseOp{inode});

  // Files it wrote and lost without a report: their sizes are open.
  co_await parts_.recovery.takeOver(*session, std::move(written));
  co_await parts_.commands.runAll(std::move(changes), session->id);
  if (!dropped.empty()) parts_.reaper.kick();
}

uint64_t SessionService::attach(Session& session, rpc::ClientCallback::Client callback,
                                SessionOrigin origin) {
  maps_.unsubscribe(session.id);
  session.actor = std::move(origin.actor);
  session.hasReservedPort = origin.hasReservedPort;
  session.callback = kj::mv(callback);
  session.lastRenewal = parts_.leases.clock().now();
  session.exitWatch = {};
  idle_.wake(session);
  ++session.attachment;
  parts_.leases.attached(session);
  return session.attachment;
}

bool SessionService::renewAtOnce(Session& session) {
  if (session.ending || session.lapsed) return false;
  session.lastRenewal = parts_.leases.clock().now();
  return true;
}

kj::Promise<bool> SessionService::renew(std::shared_ptr<Session> session) {
  if (session->ending) co_return false;
  session->lastRenewal = parts_.leases.clock().now();
  idle_.wake(*session);
  if (session->lapsed) session->changed.notify();
  while (session->lapsed && !session->ending) co_await session->changed.wait();
  co_return !session->ending;
}

bool SessionService::isInTerm(const Session& session) const {
  return !session.isIdle() &&
         parts_.leases.clock().now() < session.lastRenewal + parts_.options.clientTerm;
}

// From the end of its term until it is heard of again. Who leads next knows of no renewal, and
// would have to give a client that died a minute ago a whole term.
kj::Promise<void> SessionService::lapse(std::shared_ptr<Session> session) {
  session->lapsed = true;
  co_await noteLapse(*session, true);
  while (!session->ending && !isInTerm(*session)) co_await session->changed.wait();
  co_await noteLapse(*session, false);
  session->lapsed = false;
  session->changed.notify();
}

kj::Promise<void> SessionService::noteLapse(Session& session, bool lapsed) {
  while (!session.ending) {
    auto outcome = co_await parts_.commands.run(LapseOp{session.id, lapsed});
    if (outcome.error == 0) break;
    co_await parts_.timer.afterDelay(parts_.options.retryDelay);
  }
}

void SessionService::detached(Session& session, uint64_t attachment) {
  if (session.attachment != attachment || session.ending) return;
  session.callback = nullptr;
  maps_.unsubscribe(session.id);
  idle_.detached(session);
  spdlog::info("{} lost its connection", describe(session));
}

bool SessionService::valid(SessionId id, uint32_t epoch) const {
  auto session = parts_.sessions.find(id);
  return session && session->epoch == epoch && !session->ending;
}

// ---- going ----

void SessionService::beginEnding(Session& session) {
  session.ending = true;
  session.callback = nullptr;
  maps_.unsubscribe(session.id);
  session.changed.notify();
}

kj::Promise<void> SessionService::end(std::shared_ptr<Session> session, bool settled) {
  if (!session->ending) {
    spdlog::info("{} ended", describe(*session));
    beginEnding(*session);
    parts_.tasks.add(insistOnFinish(session, !settled));
  }
  while (parts_.sessions.find(session->id) == session) co_await session->changed.wait();
}

// The fence can wait for an OST that has just failed. Only writes need it.
void SessionService::exited(std::shared_ptr<Session> session) {
  if (session->ending) return;
  spdlog::info("{} ended: its process has exited", describe(*session));
  beginEnding(*session);
  if (session->requestsInFlight == 0 && parts_.leases.holds().countOf(session->id) == 0 &&
      writtenBy(*parts_.store.snapshot(), session->id).empty())
    parts_.leases.drop(session->id);
  parts_.tasks.add(insistOnFinish(kj::mv(session), true));
}

void SessionService::evict(std::shared_ptr<Session> session, const char* why) {
  if (session->ending) return;
  spdlog::warn("{} is evicted: {}", describe(*session), why);
  beginEnding(*session);
  if (!isInTerm(*session)) return parts_.tasks.add(insistOnFinish(kj::mv(session), true));
  auto termEnds = session->lastRenewal + parts_.options.clientTerm;
  parts_.tasks.add(parts_.leases.clock().atTime(termEnds).then(
      [this, session] { return insistOnFinish(session, true); }));
}

kj::Promise<void> SessionService::finish(std::shared_ptr<Session> session, bool fence) {
  if (fence) co_await fence_.everywhere(session->id, session->epoch);
  co_await parts_.commands.settled();
  // A batch in the log may create files that already have data, and the recovery needs their write
  // marks. A synchronous create or open needs no barrier: its client writes only after the reply.
  if (session->batchesInLog != 0) co_await parts_.commands.barrier();
  co_await parts_.recovery.takeOver(*session);
  auto ended = co_await parts_.commands.run(EndSessionOp{session->id});
  parts_.locks.drop(session->id);
  parts_.leases.drop(session->id);
  parts_.sessions.erase(session->id);
  // EndedSessions scans all sessions with open files, so it runs only if this one left some.
  if (ended.value != 0) parts_.ended.kick();
  parts_.reaper.kick();
}

kj::Promise<void> SessionService::insistOnFinish(std::shared_ptr<Session> session, bool fence) {
  for (;;) {
    try {
      co_await finish(session, fence);
      co_return;
    } catch (const kj::Exception& e) {
      spdlog::error("cannot end {}: {}", describe(*session), words(e));
    }
    co_await parts_.timer.afterDelay(parts_.options.clientTerm);
  }
}

// ---- as long as the server runs ----

kj::Promise<void> SessionService::run() {
  for (;;) {
    auto stalledBefore = parts_.leases.clock().stalled();
    co_await parts_.timer.afterDelay(parts_.options.tick);
    parts_.osts.expire(parts_.leases.clock().stalled() - stalledBefore);
    auto now = parts_.leases.clock().now();
    auto all = parts_.sessions.watched();
    // If nobody is heard, it may be this server that is cut off.
    auto lastHeard = kj::origin<kj::TimePoint>();
    for (auto& session : all)
      if (!session->isIdle()) lastHeard = std::max(lastHeard, session->lastRenewal);
    for (auto& session : all) {
      if (session->isIdle()) {
        if (idle_.isOverdue(*session)) evict(session, "it was idle and did not reconnect");
        continue;
      }
      // Its client cannot renew before it has the reply, which waits for the log.
      if (session->reconciling && !session->ending) session->lastRenewal = now;
      extendGrace(*session);
      auto silence = now - session->lastRenewal;
      if (silence > parts_.options.silenceMax)
        evict(session, "it was unresponsive for too long");
      else if (silence > parts_.options.clientTerm && parts_.locks.wantedFrom(*session))
        evict(session, "it is unresponsive, and other clients are waiting for its locks");
      else if (!session->lapsed && !session->ending &&
               lastHeard > session->lastRenewal + parts_.options.clientTerm)
        parts_.tasks.add(lapse(session));
    }
  }
}

// While sessions keep resuming after a failover, the others are probably queued behind them, in
// the network or in DNS. So their leases last until none has resumed for a quarter of the duration.
void SessionService::extendGrace(Session& session) const {
  if (session.known || session.lapsed || session.ending) return;
  const auto duration = parts_.options.clientTerm;
  const auto graceEnds =
      std::min(lastReclaim_ + duration / 4, ledSince_ + parts_.options.silenceMax);
  session.lastRenewal = std::max(session.lastRenewal, graceEnds - duration);
}

kj::Duration SessionService::reconnectSpread() const {
  constexpr kj::Duration kPerSession = 250 * kj::MICROSECONDS;
  return std::min(static_cast<int64_t>(parts_.sessions.size()) * kPerSession,
                  parts_.options.clientTerm / 8);
}

void SessionService::subscribeToMap(const OpenedSession& opened,
                                    rpc::SessionRequest::Reader request,
                                    rpc::SessionOpened::Builder reply, MapPublisher::Pin& pin) {
  auto& session = *opened.session;
  session.requireAttachment(opened.attachment);
  maps_.subscribe(session.id, request, reply, pin);
  if (session.ending) maps_.unsubscribe(session.id);
}

}  // namespace trainfs::mds
