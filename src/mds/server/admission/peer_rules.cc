#include "mds/server/admission/peer_rules.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "auth/audit.h"
#include "auth/policy.h"
#include "auth/rpc_stream.h"

namespace trainfs::mds {
namespace {

// The floor rises first, so no session can slip in between the steps of an upgrade.
bool hasKeyLevel(const Core& core) {
  return core.cluster.levels.stored().floor >= kLevelKeys;
}

bool needsReservedPort(const Core& core) {
  return hasKeyLevel(core) && core.osts.config().valueOf(kReservedPort, 1) != 0;
}

OpenedSession denySession(Core& core, const Peer& peer, const std::string& reason) {
  core.leader.statistics.accessDenied.add();
  auth::auditRefusal(peer.actor(), "Mds.openSession", reason);
  return {.error = EACCES, .message = auth::kAccessDenied + reason};
}

bool isMember(const auth::User& user, uint32_t group) {
  return user.gid == group || std::ranges::find(user.groups, group) != user.groups.end();
}

}  // namespace

OpenedSession refusalOfSession(Core& core, const Peer& peer) {
  if (!peer.key) {
    if (peer.hasReservedPort() || !needsReservedPort(core)) return {};
    return denySession(
        core, peer,
        "a mount without a key must connect from a port below 1024; mount as the node's real root "
        "and without NAT, use a key, or lift the rule with 'tfs set_param reserved-port=0'");
  }
  if (peer.key->role == auth::Role::kServer)
    return denySession(core, peer,
                       "the key '" + peer.key->name + "' is a server key; mount with a client key");
  if (!hasKeyLevel(core))
    return {.error = EAGAIN, .message = "this MDT has not reached the feature level of keys yet"};
  return {};
}

void evictBarredSessions(Core& core) {
  const auto policy = core.leader.options.keyring->policy();
  const bool checksPorts = needsReservedPort(core);
  for (const auto& session : core.clients.sessions.all()) {
    if (policy->isRevoked(session->keyId))
      core.service.evict(session, "its key has been revoked");
    else if (checksPorts && session->attachment != 0 && !session->actor.key &&
             !session->hasReservedPort)
      core.service.evict(session, "it has neither a key nor a reserved port");
  }
}

// The mount of a key that is not limited to a user decides which of its users sees what.
QuotaAccess quotaAccessOf(Core& core, const Peer& peer, bool hasSession, QuotaKind kind,
                          uint32_t id) {
  if (!peer.key)
    return peer.hasReservedPort() || hasSession || !hasKeyLevel(core) ? QuotaAccess::kAll
                                                                      : QuotaAccess::kNone;
  if (peer.key->role == auth::Role::kServer) return QuotaAccess::kNone;
  if (!peer.isRestricted()) return QuotaAccess::kAll;
  const auto& user = peer.key->user;
  if (user && kind == QuotaKind::kUser && user->uid != id) return QuotaAccess::kNone;
  if (user && kind == QuotaKind::kGroup && !isMember(*user, id)) return QuotaAccess::kNone;
  return QuotaAccess::kOnlyThatId;
}

std::string policyFor(const auth::Keyring& keyring, const Peer& peer, uint64_t known) {
  const auto policy = keyring.policy();
  if (policy->version <= known) return {};
  const bool isClient = peer.key && peer.key->role == auth::Role::kClient;
  return auth::encodePolicy(isClient ? policy->forClients() : *policy);
}

}  // namespace trainfs::mds
