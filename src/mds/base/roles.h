// The roles of a connection or a session.
#pragma once

#include "auth/key_info.h"

namespace trainfs::mds {

// Without a key, a reserved port stands for every role.
inline bool hasRole(const auth::PeerKey& key, bool hasReservedPort, auth::Role role) {
  return key ? key->role == role : hasReservedPort;
}

}  // namespace trainfs::mds
