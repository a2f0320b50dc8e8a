// Checks modes and ACLs for the identity that a key imposes: its user, or nobody in place of root.
// The servers enforce the key in any case. But the kernel lets root pass, and the caches answer
// without the MDS, so this check is what gives such a caller EACCES at the right moment. The rules
// for all operations are in call_context.h.
#pragma once

#include <cstdint>

#include "client/ops/call_context.h"
#include "protocol/permissions.h"

namespace trainfs::client::ops {

// False: the caller acts as itself, and the kernel's check is enough.
inline bool actsAsOtherUser(const CallContext& call) {
  const auto& key = call.client().key();
  return key.hasPermissionsChecked() && (!key.needsGroups() || call.identity().uid == 0);
}

// The identity that the key imposes on such a call. It refers to the key's groups.
Credentials credentialsUnder(const auth::KeyInfo& key);

// For a call for which actsAsOtherUser() is true. `wanted`: kMayRead and so on. The kernel shares
// its cached entries between users, so a squashed root also needs search permission on the
// directories above.
void checkKeyAccess(const CallPtr& call, InodeId id, uint8_t wanted, Answer<Done> answer);

// What open(2) needs with these flags.
uint8_t accessForOpen(int flags);

}  // namespace trainfs::client::ops
