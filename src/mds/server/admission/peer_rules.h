// What a peer may do with sessions, quotas and the policy, beyond the rights in method_rights.h.
#pragma once

#include <cstdint>
#include <string>

#include "auth/keyring.h"
#include "mds/server/admission/peer.h"
#include "mds/server/service/core.h"
#include "mds/state/model/quota_record.h"

namespace trainfs::mds {

// Why the peer may have no session, for SessionOpened. `error` is 0 if it may. Audits a refusal.
OpenedSession refusalOfSession(Core& core, const Peer& peer);
// Evicts the sessions of revoked keys, and those that lack the reserved port that they need.
void evictBarredSessions(Core& core);

enum class QuotaAccess : uint8_t { kNone, kOnlyThatId, kAll };
// `hasSession`: on this connection.
QuotaAccess quotaAccessOf(Core& core, const Peer& peer, bool hasSession, QuotaKind kind,
                          uint32_t id);

// The encoded policy as that peer gets it. Empty if it is not newer than `known`.
std::string policyFor(const auth::Keyring& keyring, const Peer& peer, uint64_t known);

}  // namespace trainfs::mds
