#include "mds/server/admission/open_session.h"

#include <kj/debug.h>

#include <cerrno>
#include <set>
#include <string>
#include <utility>

#include "auth/audit.h"
#include "auth/keyring.h"
#include "mds/replica/net/wire.h"
#include "mds/server/access/access_service.h"
#include "protocol/reclaim_wire.h"

namespace trainfs::mds {
namespace {

// Whether the peer's key may resume the session. A client that has just got its key keeps its
// session, which then belongs to that key.
kj::Promise<bool> claimSession(Core& core, Peer peer, std::shared_ptr<Session> session) {
  const bool isOptional = core.leader.options.keyring->policy()->mode == auth::Mode::kOptional;
  if (session->keyId == 0 && (isOptional || !peer.isRestricted()))
    co_await core.service.bind(session, peer.key->id);
  if (session->keyId == peer.key->id) co_return true;
  core.leader.statistics.accessDenied.add();
  auth::auditRefusal(peer.actor(), "Mds.openSession",
                     "session " + std::to_string(session->id.value) + " is not this key's");
  co_return false;
}

SessionOrigin originOf(const Peer& peer) {
  return {.actor = peer.actor(), .hasReservedPort = peer.hasReservedPort()};
}

// After an eviction, a client still has files open. Those that its key cannot reach count as
// removed.
kj::Promise<OpenedSession> openNewSession(std::shared_ptr<Core> core, Peer peer,
                                          rpc::SessionRequest::Reader request) {
  SessionClaims claims{.opens = decodeOpens(request.getOpens())};
  std::set<InodeId> refused;
  if (peer.isRestricted()) {
    for (const auto& file : claims.opens) refused.insert(file.inode);
    claims = co_await core->access->vet(peer.key, nullptr, std::move(claims));
    for (const auto& file : claims.opens) refused.erase(file.inode);
  }
  OpenSessionOp client{std::string(text(request.getClientName())), request.getWritesBack()};
  auto opened = co_await core->service.open(std::move(client), std::move(claims.opens),
                                            request.getCallback(), originOf(peer));
  opened.removed.insert(opened.removed.end(), refused.begin(), refused.end());
  co_return opened;
}

}  // namespace

kj::Promise<OpenedSession> openOrResume(std::shared_ptr<Core> core, Peer peer,
                                        rpc::SessionRequest::Reader request) {
  const SessionId id{request.getResumeId()};
  if (id.value == 0) co_return co_await openNewSession(core, std::move(peer), request);
  SessionClaims claims{.opens = decodeOpens(request.getOpens())};
  auto locks = decodeLocks(request.getLocks());
  KJ_REQUIRE(locks.ok(), "invalid lock range");
  claims.locks = *std::move(locks);
  claims.reclaim = decodeReclaim(request);
  if (core->service.valid(id, request.getResumeEpoch())) {
    auto session = core->clients.sessions.find(id);
    // While keys are optional, a client with a key may reach a replica that has none yet.
    if (peer.key && !co_await claimSession(*core, peer, session))
      co_return OpenedSession{.error = ESTALE, .message = "the session belongs to another key"};
    if (peer.isRestricted())
      claims = co_await core->access->vet(peer.key, session, std::move(claims));
  }
  co_return co_await core->service.resume(
      {id, request.getResumeEpoch(), request.getResumption(),
       decodeUnanswered(request.getCreates()), std::move(claims.reclaim), originOf(peer)},
      std::move(claims.opens), std::move(claims.locks), request.getCallback());
}

}  // namespace trainfs::mds
