#include "client/mds/mds_session.h"

#include <capnp/message.h>
#include <kj/debug.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "auth/rpc_stream.h"
#include "client/base/grant_table.h"
#include "client/mds/mds_wire.h"
#include "protocol/reclaim_wire.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::client {

namespace {

constexpr auto kRetryDelayMin = 50 * kj::MILLISECONDS;
constexpr auto kRetryDelayMax = 1 * kj::SECONDS;
// However many requests the MDS has refused, it gets about 500 of them again per second.
constexpr auto kRetrySpacing = 2 * kj::MILLISECONDS;
// Where an MDT has several servers: how long requests go without any reply before a renewal.
constexpr auto kSilenceMax = 1 * kj::SECONDS;
constexpr size_t kLingeringMax = 4'096;
// A refusal can be brief while a new key or policy reaches the nodes.
constexpr auto kDenialGrace = 3 * kj::SECONDS;

[[noreturn]] void refuse(kj::String reason) {
  kj::throwFatalException(
      kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::mv(reason)));
}

std::string nameOf(const HostPort& server) {
  return server.host + ":" + std::to_string(server.port);
}

// Whether a denial is about this client's key, or its lack of one; the handshake then names the
// file. Otherwise the server has no valid key, which a running mount treats like an outage.
bool blamesClient(const kj::Exception& denial, auth::Keyring* keyring) {
  const auto own = keyring != nullptr ? keyring->credential() : nullptr;
  return !own || (denial.getType() == kj::Exception::Type::FAILED &&
                  auth::accessDenial(denial).find(own->origin) != std::string::npos);
}

}  // namespace

// What the MDS calls.
class MdsSession::Callback final : public rpc::ClientCallback::Server {
 public:
  Callback(MdsSession& session, Connection& connection)
      : session_(session), connection_(connection) {}

  kj::Promise<void> recall(RecallContext context) override {
    auto recalls = decodeRecalls(context.getParams().getRecalls());
    context.releaseParams();
    using Inodes = std::vector<InodeId>;
    auto paf = kj::newPromiseAndFulfiller<Inodes>();
    auto fulfiller = std::make_shared<kj::Own<kj::PromiseFulfiller<Inodes>>>(kj::mv(paf.fulfiller));
    auto begun = session_.leases_.beginRecall();
    session_.events_.recalled(recalls, [&inbox = session_.inbox_, fulfiller](Inodes forgotten) {
      inbox.post([fulfiller, forgotten = std::move(forgotten)]() mutable {
        (*fulfiller)->fulfill(std::move(forgotten));
      });
    });
    auto forgotten = co_await paf.promise;
    session_.leases_.endRecall(recalls, begun);
    std::erase_if(forgotten, [&](InodeId inode) { return inode.birthMdt() != session_.mdt_; });
    auto opens = session_.events_.openAmong(forgotten);
    encodeOpens(opens, context.getResults().initOpens(opens.size()),
                session_.options_.grants.get());
  }
  kj::Promise<void> written(WrittenContext context) override {
    InodeId inode{context.getParams().getInode()};
    encodeReport(session_.events_.written(inode), context.getResults().initReport());
    if (!session_.options_.writesBack) return kj::READY_NOW;
    if (session_.events_.isWriteBackStuck(inode))
      return KJ_EXCEPTION(OVERLOADED, "buffered writes are waiting for an OST that is down");
    auto paf = kj::newPromiseAndFulfiller<void>();
    auto fulfiller = std::make_shared<kj::Own<kj::PromiseFulfiller<void>>>(kj::mv(paf.fulfiller));
    session_.events_.writeBack(
        inode, [&inbox = session_.inbox_, fulfiller = std::move(fulfiller)]() mutable {
          inbox.post([fulfiller = std::move(fulfiller)] { (*fulfiller)->fulfill(); });
        });
    return kj::mv(paf.promise);
  }
  kj::Promise<void> tellWrites(TellWritesContext context) override {
    session_.events_.tellWrites(InodeId{context.getParams().getInode()});
    return kj::READY_NOW;
  }
  kj::Promise<void> grown(GrownContext context) override {
    auto params = context.getParams();
    auto paf = kj::newPromiseAndFulfiller<bool>();
    session_.events_.grown(InodeId{params.getInode()}, params.getSizeBytes(),
                           fromAnyThread(kj::mv(paf.fulfiller)));
    context.getResults().setWanted(co_await paf.promise);
  }
  kj::Promise<void> pauseWrites(PauseWritesContext context) override {
    auto params = context.getParams();
    auto paf = kj::newPromiseAndFulfiller<bool>();
    session_.events_.pauseWrites(InodeId{params.getInode()}, params.getSync(),
                                 fromAnyThread(kj::mv(paf.fulfiller)));
    context.getResults().setPaused(co_await paf.promise);
  }
  kj::Promise<void> uses(UsesContext context) override {
    const auto open = session_.events_.uses(InodeId{context.getParams().getInode()});
    context.getResults().setWriting(open.writing);
    context.getResults().setExecuting(open.executing);
    return kj::READY_NOW;
  }
  kj::Promise<void> recallHold(RecallHoldContext context) override {
    session_.events_.holdRecalled(InodeId{context.getParams().getDirectory()});
    return kj::READY_NOW;
  }
  kj::Promise<void> mapChanged(MapChangedContext context) override {
    session_.takeMap(connection_, session_.maps_.take(context.getParams().getMap()));
    return kj::READY_NOW;
  }
  kj::Promise<void> mapUpdated(MapUpdatedContext context) override {
    return session_.takeUpdate(connection_, context.getParams().getUpdate());
  }

 private:
  // To be called once. The fulfiller is used and destroyed on the MDS thread.
  std::function<void(bool)> fromAnyThread(kj::Own<kj::PromiseFulfiller<bool>> own) {
    auto shared = std::make_shared<kj::Own<kj::PromiseFulfiller<bool>>>(kj::mv(own));
    return [&inbox = session_.inbox_, shared = std::move(shared)](bool value) {
      auto fulfiller = std::make_shared<kj::Own<kj::PromiseFulfiller<bool>>>(kj::mv(*shared));
      inbox.post([fulfiller = std::move(fulfiller), value] { (*fulfiller)->fulfill(bool{value}); });
    };
  }

  MdsSession& session_;
  Connection& connection_;  // which has this one
};

MdsSession::MdsSession(uint16_t mdt, std::vector<HostPort> servers, const MdsClientOptions& options,
                       MdsEvents& events, MdsInbox& inbox, kj::Network& network, kj::Timer& timer,
                       FirstSession onFirst, MdsServers::Connect connect)
    : mdt_(mdt),
      options_(options),
      events_(events),
      inbox_(inbox),
      timer_(timer),
      onFirst_(std::move(onFirst)),
      servers_(mdt, options.fsname, std::move(servers), network, timer, options.keyring,
               std::move(connect)),
      tasks_(*this) {
  tasks_.add(stayConnected());
}

MdsSession::~MdsSession() noexcept(false) {}

void MdsSession::inherit(Recorded<MdsSessionRecord> record) {
  record_ = std::move(record);
  sessionId_ = record_->id.value;
  epoch_ = record_->epoch;
  keyId_ = record_->keyId;
  incarnation_ = 1;
  resumptions_ = RecordFile::firstNumber(options_.records);
  slots_.continueAfter(resumptions_);
  leases_.noteInherited();
  const auto left = std::chrono::nanoseconds(record_->trustedUntilNanoseconds) -
                    BootClock::now().time_since_epoch();
  lapse_ = lapseAfter(std::max<int64_t>(left.count(), 0) * kj::NANOSECONDS);
}

void MdsSession::taskFailed(kj::Exception&& exception) {
  reportFailure(exception);
}

// For a bug or a lack of memory. Resuming the session brings both sides back to a known state.
void MdsSession::reportFailure(const kj::Exception& exception) {
  spdlog::error("internal error in the session with MDT{:04x}, reconnecting: {}", mdt_,
                kj::str(exception).cStr());
  if (connection_.get() != nullptr) connection_->breakOff();
}

// ---- connecting ----

kj::Promise<void> MdsSession::stayConnected() {
  bool lost = false;
  while (!ended_) {
    auto delay = 0 * kj::SECONDS;
    try {
      auto connection = co_await findServer();
      servers_.endSearch();
      if (lost) spdlog::info("reconnected to the MDS");
      co_await renewUntilLost(*connection);
    } catch (const kj::Exception& exception) {
      reportFailure(exception);
      delay = kRetryDelayMax;
    }
    if (auto connection = kj::mv(connection_); connection.get() != nullptr) connection->breakOff();
    lost = true;
    co_await servers_.pause(delay);
  }
}

kj::Promise<kj::Own<MdsSession::Connection>> MdsSession::findServer() {
  servers_.prefetchNames();
  auto delay = kRetryDelayMin;
  bool told = false;
  const auto begun = timer_.now();
  for (;;) {
    NoSession failure{.wrongServers = true};
    bool answered = false;
    // A single replica may have an old policy or a bad key, so most of them have to agree.
    int denials = 0, followers = 0;
    std::string denial;
    // A server that drops a handshake looks like one without a key, but not for long.
    const bool isEarly = timer_.now() - begun < kRetryDelayMax;
    bool quiet = false;
    for (auto& server : servers_.candidates()) {
      std::string reason;
      bool leads = false;
      try {
        auto connection = co_await servers_.contact(server);
        answered = true;
        if (!connection->wrong.empty()) {
          reason = "unusable MDS: " + connection->wrong;
        } else if (connection->term == 0 && servers_.hasReplicas()) {
          reason = "this replica is not the leader of the MDT";
          failure.wrongServers = false;
          ++followers;
          servers_.park(kj::mv(connection));
        } else {
          leads = true;
          co_await openSession(*connection);
          co_return kj::mv(connection);
        }
      } catch (const kj::Exception& exception) {
        reason = auth::accessDenial(exception);
        quiet |= isEarly && !reason.empty();
        if (reason.empty()) {
          reason = words(exception);
        } else if (leads || blamesClient(exception, options_.keyring.get()) ||
                   (onFirst_ && !isEarly)) {
          ++denials;
          failure.denied |= leads;
          if (denial.empty() || leads) denial = nameOf(server) + ": " + reason;
        }
        failure.wrongServers = false;
      }
      failure.reasons += (failure.reasons.empty() ? "" : "; ") + nameOf(server) + ": " + reason;
    }
    failure.denied |= denials > followers;
    if (failure.denied) failure.reasons = denial;
    if (onFirst_) onFirst_(failure);
    noteDenial(failure);
    if (!failure.denied && !quiet && !std::exchange(told, true))
      spdlog::warn("no MDS session yet, retrying: {}", failure.reasons);
    answered &= !failure.denied;
    co_await servers_.pause(delay);
    delay = kj::min(delay * 2, answered ? MdsServers::kElectionDelayMax : kRetryDelayMax);
  }
}

// The session is given up with its calls, because nobody will learn what became of them.
void MdsSession::noteDenial(const NoSession& failure) {
  if (!failure.denied) {
    deniedSince_.reset();
    return;
  }
  if (!deniedSince_) deniedSince_ = timer_.now();
  if (denied_ || timer_.now() - *deniedSince_ < kDenialGrace) return;
  spdlog::error("{}; calls to MDT{:04x} fail with EACCES until this mount has a valid key",
                failure.reasons, mdt_);
  denied_ = true;
  sessionId_ = epoch_ = 0;
  events_.denied(mdt_);
  lapse_ = nullptr;
  wakeWaiters();
}

kj::Promise<void> MdsSession::openSession(Connection& connection) {
  for (;;) {
    auto call = connection.mds.openSessionRequest();
    auto request = call.initRequest();
    request.setFsname(options_.fsname);
    request.setClientName(options_.clientName);
    request.setCallback(kj::heap<Callback>(*this, connection));
    request.setResumeId(sessionId_);
    request.setResumeEpoch(epoch_);
    request.setResumption(++resumptions_);
    request.setReadOnly(options_.readOnly);
    request.setWritesBack(options_.writesBack);
    request.setNode(options_.node);
    request.setRack(options_.rack);
    request.setTakesMapUpdates(true);
    // Wildcard hosts must be replaced again if the leader is on another node.
    if (wildcardHost_.empty() || wildcardHost_ == connection.host)
      request.setMapDigest(maps_.digest());
    auto opens = events_.openFiles(mdt_);
    encodeOpens(opens, request.initOpens(opens.size()), options_.grants.get());
    auto locks = events_.heldLocks(mdt_);
    encodeLocks(locks, request.initLocks(locks.size()));
    encodeUnanswered(creates_, request.initCreates(creates_.size()));
    if (sessionId_ != 0) encodeReclaim(leases_.reclaim(), request);
    auto asked = BootClock::now();
    auto response =
        co_await timer_.timeoutAfter(term_ * 2 + MdsServers::kConnectTimeout, call.send());
    auto opened = response.getOpened();
    bool fresh = sessionId_ == 0;
    const bool isRefused = opened.getError() == ESTALE || opened.getError() == EACCES;
    if (isRefused && !fresh && keyId_ != 0 && keyId_ != connection.keyId) {
      spdlog::warn("session {} belongs to the former key; opening a new one", sessionId_);
      sessionId_ = epoch_ = 0;
      continue;
    }
    if (opened.getError() == ESTALE && !fresh) {
      spdlog::warn("session {} was evicted by the MDS; opening a new one", sessionId_);
      sessionId_ = epoch_ = 0;
      continue;
    }
    if (opened.getError() == EACCES) {
      const auto message = opened.getMessage();
      refuse(kj::str(message.startsWith(auth::kAccessDenied) ? "" : auth::kAccessDenied, message));
    }
    if (opened.getError() != 0)
      refuse(kj::str("the server refused to open a session: ", opened.getMessage(), " (",
                     strerror(opened.getError()), ")"));
    if (opened.getWritesBack() != options_.writesBack) {
      co_await timer_.timeoutAfter(MdsServers::kConnectTimeout,
                                   opened.getSession().endRequest().send());
      refuse(kj::str("the server is too old for mount option writeback"));
    }
    adopt(connection, opened, fresh, asked);
    co_return;
  }
}

void MdsSession::adopt(Connection& connection, rpc::SessionOpened::Reader opened, bool fresh,
                       BootClock::time_point asked) {
  auto map =
      opened.hasMapUpdate() ? maps_.take(opened.getMapUpdate(), 0) : maps_.take(opened.getMap());
  if (opened.getMapUpdate().getWhole()) wildcardHost_.clear();
  connection.session = opened.getSession();
  connection.term = kj::max(connection.term, opened.getTerm());
  sessionId_ = opened.getId();
  epoch_ = opened.getEpoch();
  keyId_ = connection.keyId;
  record_ = {options_.records, {.id = SessionId{sessionId_}, .epoch = epoch_, .keyId = keyId_}};
  denied_ = false;
  deniedSince_.reset();
  term_ = kj::max(opened.getTermMilliseconds(), 100u) * kj::MILLISECONDS;
  // Until a renewal brings the MDS's value, the time that this reply took stands for its load.
  const auto took = std::chrono::nanoseconds(BootClock::now() - asked).count() * kj::NANOSECONDS;
  servers_.setSpread(kj::max(servers_.spread(), kj::min(took, term_ / 8)));
  if (fresh) {
    ++incarnation_;
    slots_.restart();
    leases_.clear();
    if (options_.grants) options_.grants->forget(mdt_);
  }
  connection_ = kj::addRef(connection);
  if (options_.statistics != nullptr) ++options_.statistics->mdsConnections;
  takeMap(connection, std::move(map));
  takeEarlyUpdate(connection);
  events_.sessionOpened(SessionId{sessionId_}, epoch_, fresh, decodeInodes(opened.getRemoved()));
  noteHeard(asked);
  if (onFirst_) {
    onFirst_(std::nullopt);
    onFirst_ = nullptr;
  }
  wakeWaiters();
}

void MdsSession::wakeWaiters() {
  auto waiting = std::move(awaitConnection_);
  awaitConnection_.clear();
  for (auto& fulfiller : waiting) fulfiller->fulfill();
}

void MdsSession::takeMap(Connection& connection, ClusterMap map) {
  if (map.version < connection.mapVersion) return;  // overtaken on its way here
  connection.mapVersion = map.version;
  // An OST with a wildcard host is on the node of this server.
  for (auto& ost : map.osts)
    if (!ost.host.empty() && isAnyHost(ost.host)) ost.host = wildcardHost_ = connection.host;
  map.generation = connection.identity.generation;
  onMdts_(map.mdts);
  events_.mapChanged(std::move(map));
}

kj::Promise<void> MdsSession::takeUpdate(Connection& connection, rpc::MapUpdate::Reader update) {
  if (connection_.get() == &connection) {
    takeMap(connection, maps_.take(update, connection.mapVersion));
    return kj::READY_NOW;
  }
  if (connection.session) return KJ_EXCEPTION(DISCONNECTED, "the client has left this connection");
  auto taken = kj::newPromiseAndFulfiller<void>();
  connection.earlyUpdate = capnp::clone(update);
  connection.earlyUpdateTaken = kj::mv(taken.fulfiller);
  return kj::mv(taken.promise);
}

void MdsSession::takeEarlyUpdate(Connection& connection) {
  auto update = kj::mv(connection.earlyUpdate);
  if (update.get() == nullptr) return;
  connection.earlyUpdateTaken->rejectIfThrows(
      [&] { takeMap(connection, maps_.take(*update, connection.mapVersion)); });
  connection.earlyUpdateTaken->fulfill();
}

kj::Promise<void> MdsSession::renewUntilLost(Connection& connection) {
  try {
    for (;;) {
      auto paf = kj::newPromiseAndFulfiller<void>();
      renewNow_ = kj::mv(paf.fulfiller);
      co_await timer_.afterDelay(term_ / 4)
          .exclusiveJoin(kj::mv(paf.promise))
          .exclusiveJoin(connection.rpc.onDisconnect().then([]() -> kj::Promise<void> {
            return KJ_EXCEPTION(DISCONNECTED, "the connection was closed");
          }));
      auto asked = BootClock::now();
      using Renewed = capnp::Response<rpc::Session::RenewResults>;
      auto request = connection.session->renewRequest();
      if (options_.keyring) request.setPolicyVersion(options_.keyring->policyVersion());
      auto renewed =
          co_await timer_.timeoutAfter(term_ / 2, request.send())
              .exclusiveJoin(servers_.whenReplaced(connection).then([]() -> kj::Promise<Renewed> {
                return KJ_EXCEPTION(
                    DISCONNECTED,
                    "the server is not responding and another replica is now the leader");
              }));
      servers_.learnPolicy(connection, toString(renewed.getPolicy()));
      if (!renewed.getValid()) break;  // resuming will say what became of the session
      noteHeard(asked);
      servers_.setSpread(kj::min(renewed.getSpreadMilliseconds() * kj::MILLISECONDS, term_ / 8));
    }
    endAccepted_ = ended_;
    if (!ended_) spdlog::warn("the MDS no longer recognizes this session");
  } catch (const kj::Exception& exception) {
    if (!ended_) noteLost(exception);
  }
}

// Either end closes the connection when it gets a new key. If that was not the reason, the search
// for a server logs a warning.
void MdsSession::noteLost(const kj::Exception& exception) {
  const auto& keyring = options_.keyring;
  const bool usesKeys =
      keyring && (keyring->credential() || keyring->policy()->mode != auth::Mode::kOff);
  if (usesKeys && exception.getType() == kj::Exception::Type::DISCONNECTED)
    spdlog::info("reconnecting to the MDS: {}", words(exception));
  else
    spdlog::warn("lost the connection to the MDS: {}", words(exception));
}

// The MDS's term began when it got what was sent then, or later. The last quarter is for what goes
// on meanwhile: until the kernel has dropped what it caches, that is in use.
void MdsSession::noteHeard(BootClock::time_point sent) {
  auto until = sent + std::chrono::nanoseconds(term_ * 3 / 4 / kj::NANOSECONDS);
  if (record_)
    record_->trustedUntilNanoseconds = std::chrono::nanoseconds(until.time_since_epoch()).count();
  events_.trusted(mdt_, until);
  auto left = std::max<int64_t>((until - BootClock::now()).count(), 0) * kj::NANOSECONDS;
  lapse_ = lapseAfter(left);
}

// Retries after a failure: the caches must not outlive the lease.
kj::Promise<void> MdsSession::lapseAfter(kj::Duration delay) {
  for (;; delay = kRetryDelayMin) {
    co_await timer_.afterDelay(delay);
    auto failure = kj::runCatchingExceptions([this] { events_.lapsed(mdt_); });
    reportFailure(KJ_UNWRAP_OR(failure, co_return));
  }
}

void MdsSession::check() {
  if (renewNow_.get() != nullptr) renewNow_->fulfill();
}

// It may be lost again before who waits for it has its turn: look, and wait once more.
kj::Promise<void> MdsSession::nextConnection() {
  auto paf = kj::newPromiseAndFulfiller<void>();
  awaitConnection_.push_back(kj::mv(paf.fulfiller));
  return kj::mv(paf.promise);
}

kj::Promise<kj::Own<MdsConnection>> MdsSession::connected() {
  while (connection_.get() == nullptr) {
    if (denied_) refuse(kj::str(auth::kAccessDenied, "the MDS refuses this mount's key"));
    co_await nextConnection();
  }
  co_return kj::addRef(*connection_);
}

// ---- calls ----

void MdsSession::submit(std::unique_ptr<MdsCall> call) {
  tasks_.add(run(std::move(call)));
}

kj::Promise<void> MdsSession::run(std::unique_ptr<MdsCall> call) {
  mutations_ += call->mutation;
  try {
    // A recall waits for an urgent report, which a late change cannot undo.
    bool turn = call->touched.empty() || call->urgent || co_await comesToItsTurn(*call);
    if (turn && (!call->needsSlot() || co_await getsSlot(*call))) co_await attempts(*call);
  } catch (const kj::Exception& exception) {
    reportFailure(exception);
    call->fail(EIO);
  }
  if (call->givenUp) givenUp_.settled(call->touched);
  if (call->givenUp && !call->touched.empty()) events_.forgetLateMutation();
  if (!call->mutation) co_return;
  if (call->kind == MdsCallKind::kAccessed && std::exchange(unsettled_, false)) wakeWaiters();
  if (--mutations_ == 0 && quiet_.get() != nullptr) quiet_->fulfill();
}

// False: given up meanwhile, never sent.
kj::Promise<bool> MdsSession::comesToItsTurn(MdsCall& call) {
  auto deadline = timer_.now() + options_.softTimeout.count() * kj::MILLISECONDS;
  while (givenUp_.touchAny(call.touched)) {  // on soft mounts only
    if (timer_.now() >= deadline) {
      call.fail(EIO);
      co_return false;
    }
    co_await givenUp_.nextSettled().exclusiveJoin(timer_.atTime(deadline));
  }
  co_return true;
}

// False: failed. On soft mounts changes that were given up keep theirs.
kj::Promise<bool> MdsSession::getsSlot(MdsCall& call) {
  auto slot = slots_.take(call.urgent);
  if (options_.soft)
    slot = timer_.timeoutAfter(options_.softTimeout.count() * kj::MILLISECONDS, kj::mv(slot));
  try {
    call.slot = co_await slot;
    co_return true;
  } catch (const kj::Exception&) {
    call.fail(EIO);
    co_return false;
  }
}

void MdsSession::giveUp(MdsCall& call) {
  if (call.givenUp) return;
  call.givenUp = true;
  givenUp_.add(call.touched);
  call.fail(EIO);
}

void MdsSession::awaitAnswer() {
  if (awaited_++ == 0) silentSince_ = timer_.now();
  if (watchesSilence_ || !servers_.hasReplicas()) return;
  watchesSilence_ = true;
  tasks_.add(watchSilence());
}

void MdsSession::noteAnswer() {
  --awaited_;
  silentSince_ = timer_.now();
}

// A request may rightly wait, for another client to give something back for example. But whoever
// leads answers a renewal at once.
kj::Promise<void> MdsSession::watchSilence() {
  while (awaited_ != 0) {
    // Replies take longer when thousands of clients act at once, and renewals would add to that.
    const auto silenceMax = kSilenceMax + servers_.spread();
    if (timer_.now() - silentSince_ >= silenceMax) {
      check();
      silentSince_ = timer_.now();
    }
    co_await timer_.atTime(silentSince_ + silenceMax);
  }
  watchesSilence_ = false;
}

// Sends the call until it is answered. A call that fails while the connection lives (the server
// cannot answer now) is sent again after a while; with a lost connection, after the session is
// resumed.
kj::Promise<void> MdsSession::attempts(MdsCall& call) {
  auto started = timer_.now();
  auto delay = kRetryDelayMin;
  uint32_t resent = 0;
  uint64_t sentIn = 0;  // incarnation of the session it was sent in; 0: not sent
  bool lingering = false;
  Recorded<BusySlotRecord> busy;
  KJ_DEFER(lingering_ -= lingering);
  KJ_DEFER(if (call.opens) creates_.erase(call.slot.number()));
  for (;;) {
    while (connection_.get() == nullptr || (unsettled_ && !call.mutation)) {
      if (denied_) {
        call.fail(EACCES);
        co_return;
      }
      if (!options_.soft || lingering || call.givenUp) {
        co_await nextConnection();
        continue;
      }
      auto patience = options_.softTimeout.count() * kj::MILLISECONDS - (timer_.now() - started);
      bool inTime =
          co_await nextConnection()
              .then([] { return true; })
              .exclusiveJoin(
                  timer_.afterDelay(kj::max(patience, 0 * kj::SECONDS)).then([] { return false; }));
      if (inTime) continue;
      if (sentIn != 0 && call.mutation) {
        giveUp(call);  // it may happen, and keeps its slot until its fate is known
      } else {
        call.fail(EIO);
        if (!mayLinger(call, lingering)) co_return;
      }
    }
    if (call.mutation && sentIn != 0 && sentIn != incarnation_) {
      call.fail(EIO);  // sent in a session that is no more: whether it happened cannot be known
      co_return;
    }
    if (sentIn != incarnation_ && call.mutation) {
      call.sequence = slots_.nextSequence(call.slot.number());
      busy = {options_.records,
              {SessionId{sessionId_}, call.slot.number(),
               call.truncates ? call.touched.front() : kNoInode}};
    }
    if (call.opens) creates_[call.slot.number()] = call.sequence;
    sentIn = incarnation_;
    bool disconnected;
    auto sentAt = timer_.now();
    try {
      auto connection = kj::addRef(*connection_);
      if (options_.statistics != nullptr && resent++ != 0) ++options_.statistics->mdsResent;
      if (!call.waits) awaitAnswer();
      KJ_DEFER(if (!call.waits) noteAnswer());
      call.sent = MdsCall::Clock::now();
      co_await call.send(*connection->session, leases_);
      if (options_.statistics != nullptr) call.count(*options_.statistics);
      co_return;
    } catch (const kj::Exception& exception) {
      disconnected = exception.getType() == kj::Exception::Type::DISCONNECTED;
      if (exception.getType() == kj::Exception::Type::UNIMPLEMENTED) {
        call.fail(EOPNOTSUPP);
        co_return;
      }
      if (!disconnected && delay == kRetryDelayMin && refused_ == 0)
        spdlog::warn("MDS request failed, retrying: {}", words(exception));
    }
    // What a `soft` mount bears is silence of the server, not of other clients.
    if (call.waits && timer_.now() - sentAt > kRetryDelayMax) started = timer_.now();
    if (!disconnected) check();
    if (options_.soft && timer_.now() - started > options_.softTimeout.count() * kj::MILLISECONDS) {
      if (call.mutation) {
        giveUp(call);
      } else {
        call.fail(EIO);
        if (!mayLinger(call, lingering)) co_return;
      }
    }
    // Also after a lost connection, which the other end of it may learn of a little later.
    if (disconnected)
      co_await timer_.afterDelay(kRetryDelayMin);
    else if (!co_await backOff(call, delay))
      co_return;
    delay = kj::min(delay * 2, kRetryDelayMax);
  }
}

// The request may be waiting for an OST that is down. It must not keep a slot from others
// meanwhile, unless the slot identifies it. False: it has failed.
kj::Promise<bool> MdsSession::backOff(MdsCall& call, kj::Duration delay) {
  const bool yields = call.needsSlot() && !call.mutation;
  if (yields) call.slot = {};
  {
    ++refused_;
    KJ_DEFER(--refused_);
    co_await timer_.afterDelay(kj::max(delay, refused_ * kRetrySpacing));
  }
  co_return !yields || co_await getsSlot(call);
}

// What failed is sent all the same, if it lingers: few enough do.
bool MdsSession::mayLinger(const MdsCall& call, bool& lingering) {
  if (!call.lingers || lingering) return lingering;
  if (lingering_ == kLingeringMax) {
    spdlog::error(
        "a lock may remain held on the MDS until unmount: {} failed requests are already being "
        "retried",
        kLingeringMax);
    return false;
  }
  ++lingering_;
  return lingering = true;
}

kj::Promise<void> MdsSession::end(bool settled) {
  if (mutations_ != 0) {
    auto paf = kj::newPromiseAndFulfiller<void>();
    quiet_ = kj::mv(paf.fulfiller);
    co_await paf.promise;
  }
  while (sessionId_ != 0 && connection_.get() == nullptr) co_await nextConnection();
  if (sessionId_ == 0) co_return;
  ended_ = true;
  auto request = connection_->session->endRequest();
  request.setSettled(settled);
  try {
    co_await request.send().ignoreResult();
  } catch (const kj::Exception&) {
    // The reply can wait for the lease of an OST that is down. A refused renewal then closes the
    // connection first, and the MDS finishes without this client.
    if (!endAccepted_) throw;
  }
}

}  // namespace trainfs::client
