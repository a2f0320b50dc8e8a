#include "client/mds/mds_session.h"

#include <kj/debug.h>
#include <spdlog/spdlog.h>

#include "auth/rpc_stream.h"
#include "client/base/grant_table.h"
#include "client/mds/mds_wire.h"
#include "client/mds/session/mds_callback.h"
#include "protocol/reclaim_wire.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::client {

namespace {

// A refusal can be brief while a new key or policy reaches the nodes.
constexpr auto kDenialGrace = 3 * kj::SECONDS;
// How long the first calls of a session wait for its lifeline.
constexpr auto kLifelineWait = 1 * kj::SECONDS;
constexpr int kLifelineAttempts = 4;

[[noreturn]] void refuse(kj::String reason) {
  kj::throwFatalException(
      kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::mv(reason)));
}

}  // namespace

MdsSession::MdsSession(uint16_t mdt, std::vector<HostPort> servers, const MdsClientOptions& options,
                       MdsEvents& events, MdsInbox& inbox, kj::Network& network, kj::Timer& timer,
                       FirstSession onFirst, MdsServers::Connect connect)
    : options_(options),
      events_(events),
      inbox_(inbox),
      timer_(timer),
      onFirst_(std::move(onFirst)),
      servers_(mdt, options.fsname, std::move(servers), network, timer, options.keyring,
               std::move(connect)),
      link_(mdt) {
  tasks_.add(stayConnected());
}

MdsSession::~MdsSession() noexcept(false) {}

void MdsSession::inherit(Recorded<MdsSessionRecord> record) {
  link_.id = record->id.value;
  epoch_ = record->epoch;
  keyId_ = record->keyId;
  link_.incarnation = 1;
  resumptions_ = RecordFile::firstNumber(options_.records);
  calls_.slots().continueAfter(resumptions_);
  leases_.noteInherited();
  renewal_.inherit(std::move(record));
}

kj::Promise<void> MdsSession::stayConnected() {
  const MdsServers::Open open = [this](Connection& connection) { return openSession(connection); };
  const MdsServers::OnFailure onFailure = [this](const NoSession& failure) {
    if (onFirst_ && !hasOpened_) onFirst_(failure);
    noteDenial(failure);
  };
  bool lost = false;
  while (!ended_) {
    auto delay = 0 * kj::SECONDS;
    try {
      auto connection = co_await servers_.findLeader(open, onFailure, onFirst_ && !hasOpened_);
      servers_.endSearch();
      if (lost) spdlog::info("reconnected to the MDS");
      co_await renewUntilLost(*connection);
    } catch (const kj::Exception& exception) {
      link_.reportFailure(exception);
      delay = MdsServers::kRetryDelayMax;
    }
    attaching_ = nullptr;
    link_.disconnect();
    lost = true;
    co_await renewal_.pauseWhileIdle();
    co_await servers_.pause(delay);
  }
}

// The session is given up with its calls, because nobody will learn what became of them.
void MdsSession::noteDenial(const NoSession& failure) {
  if (!failure.denied) {
    deniedSince_.reset();
    return;
  }
  if (!deniedSince_) deniedSince_ = timer_.now();
  if (link_.denied || timer_.now() - *deniedSince_ < kDenialGrace) return;
  spdlog::error("{}; calls to MDT{:04x} fail with EACCES until this mount has a valid key",
                failure.reasons, link_.mdt);
  link_.denied = true;
  link_.id = epoch_ = 0;
  events_.denied(link_.mdt);
  if (onFirst_) onFirst_(failure);
  renewal_.cancelLapse();
  link_.wakeWaiters();
}

kj::Promise<void> MdsSession::openSession(Connection& connection) {
  for (;;) {
    auto call = connection.mds.openSessionRequest();
    auto request = call.initRequest();
    request.setFsname(options_.fsname);
    request.setClientName(options_.clientName);
    request.setCallback(
        makeMdsCallback({link_.mdt, options_, events_, inbox_, leases_, maps_}, connection));
    request.setResumeId(link_.id);
    request.setResumeEpoch(epoch_);
    request.setResumption(++resumptions_);
    request.setReadOnly(options_.readOnly);
    request.setWritesBack(options_.writesBack);
    request.setNode(options_.node);
    request.setRack(options_.rack);
    request.setTakesMapUpdates(true);
    request.setWantsLifeline(options_.hasLifeline);
    request.setMapDigest(maps_.digestFor(connection));
    request.setChainDigest(maps_.chainDigest());
    if (options_.takesPartialMap) maps_.offerPartialMap(request);
    auto opens = events_.openFiles(link_.mdt);
    encodeOpens(opens, request.initOpens(opens.size()), options_.grants.get());
    auto locks = events_.heldLocks(link_.mdt);
    encodeLocks(locks, request.initLocks(locks.size()));
    const auto& creates = calls_.unansweredCreates();
    encodeUnanswered(creates, request.initCreates(creates.size()));
    if (link_.id != 0) encodeReclaim(leases_.reclaim(), request);
    auto asked = BootClock::now();
    auto response = co_await timer_.timeoutAfter(renewal_.term() * 2 + MdsServers::kConnectTimeout,
                                                 call.send());
    auto opened = response.getOpened();
    bool fresh = link_.id == 0;
    const bool isRefused = opened.getError() == ESTALE || opened.getError() == EACCES;
    if (isRefused && !fresh && keyId_ != 0 && keyId_ != connection.keyId) {
      spdlog::warn("session {} belongs to the former key; opening a new one", link_.id);
      link_.id = epoch_ = 0;
      continue;
    }
    if (opened.getError() == ESTALE && !fresh) {
      spdlog::warn("session {} was evicted by the MDS; opening a new one", link_.id);
      link_.id = epoch_ = 0;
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
  auto map = maps_.decode(opened);
  connection.session = opened.getSession();
  connection.term = kj::max(connection.term, opened.getTerm());
  link_.id = opened.getId();
  epoch_ = opened.getEpoch();
  keyId_ = connection.keyId;
  link_.denied = false;
  deniedSince_.reset();
  renewal_.start({.id = SessionId{link_.id}, .epoch = epoch_, .keyId = keyId_},
                 kj::max(opened.getTermMilliseconds(), 100u) * kj::MILLISECONDS, asked);
  if (fresh) {
    isUnannounced_ = true;
    removed_ = decodeInodes(opened.getRemoved());
    ++link_.incarnation;
    calls_.slots().restart();
    leases_.clear();
    if (options_.grants) options_.grants->forget(link_.mdt);
  }
  link_.connection = kj::addRef(connection);
  // After a failure the search for a leader goes on, and nothing renews this connection.
  auto failed = kj::defer([this] { link_.disconnect(); });
  if (options_.statistics != nullptr) ++options_.statistics->mdsConnections;
  maps_.start(connection, std::move(map));
  if (link_.idle) {
    leases_.clear();
    events_.delegationsLost(link_.mdt);
  }
  events_.sessionOpened(SessionId{link_.id}, epoch_, isUnannounced_, removed_);
  isUnannounced_ = false;
  removed_ = {};
  renewal_.extend(asked);
  renewal_.endIdle();
  renewal_.allowIdling(opened.getMayIdle());
  if (options_.idles) probeWhileSilent(*connection.stream);
  startLifeline(connection, opened, fresh);
  hasOpened_ = true;
  if (onFirst_) onFirst_(std::nullopt);
  failed.cancel();
  link_.wakeWaiters();
}

void MdsSession::startLifeline(Connection& connection, rpc::SessionOpened::Reader opened,
                               bool fresh) {
  const SessionLifeline::Offer offer{link_.id, opened.getLifelineToken(), opened.getPeerPort()};
  link_.awaitsLifeline = fresh && offer.token != 0;
  if (offer.token == 0) return;
  auto attached = attachLifeline(kj::addRef(connection), offer, fresh).fork();
  attaching_ = attached.addBranch()
                   .exclusiveJoin(timer_.afterDelay(kLifelineWait))
                   .then([this, rest = attached.addBranch()]() mutable {
                     if (std::exchange(link_.awaitsLifeline, false)) link_.wakeWaiters();
                     return kj::mv(rest);
                   })
                   .eagerlyEvaluate(nullptr);
}

// After a failover, other clients wait for the sessions that resume, so those go first. Without a
// lifeline the session works as well, but it outlasts the process by its lease.
kj::Promise<void> MdsSession::attachLifeline(kj::Own<Connection> connection, SessionLifeline::Offer offer,
                                             bool fresh) {
  if (!fresh) co_await servers_.pause(servers_.spread() * 8);
  for (int attempt = 1; attempt <= kLifelineAttempts; ++attempt) {
    try {
      co_await SessionLifeline::attach(*connection, offer, servers_, timer_);
      co_return;
    } catch (const kj::Exception& exception) {
      spdlog::debug("cannot open a second connection to the MDS: {}", words(exception));
    }
    co_await servers_.pause(renewal_.term() * attempt);
  }
}

kj::Promise<void> MdsSession::renewUntilLost(Connection& connection) {
  try {
    co_await renewal_.renewUntilRefused(connection, leases_);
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

kj::Promise<kj::Own<MdsConnection>> MdsSession::connected() {
  while (!link_.isConnected()) {
    if (link_.denied) refuse(kj::str(auth::kAccessDenied, "the MDS refuses this mount's key"));
    co_await link_.nextChange();
  }
  co_return kj::addRef(*link_.connection);
}

kj::Promise<void> MdsSession::end(bool settled) {
  if (calls_.hasMutations()) co_await calls_.afterMutations();
  while (link_.id != 0 && !link_.isConnected()) {
    renewal_.wake();
    co_await link_.nextChange();
  }
  if (link_.id == 0) co_return;
  ended_ = true;
  if (options_.idles)
    tasks_.add(timer_.afterDelay(renewal_.term() / 4).then([this] { renewal_.renewNow(); }));
  auto request = link_.connection->session->endRequest();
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
