// The other end of a connection to an MDS, and the roles that it has.
#pragma once

#include <cstdint>
#include <string>

#include "auth/audit.h"
#include "auth/key_info.h"
#include "mds/base/roles.h"

namespace trainfs::mds {

inline constexpr uint16_t kFirstUnreservedPort = 1024;

struct Peer {
  std::string host;  // numeric address
  uint16_t port = 0;
  auth::PeerKey key;

  // As in NFS: on a node whose root is trusted, only root can use such a port.
  bool hasReservedPort() const { return port < kFirstUnreservedPort; }
  bool is(auth::Role role) const { return hasRole(key, hasReservedPort(), role); }
  bool isPrivileged() const { return is(auth::Role::kAdmin) || is(auth::Role::kServer); }
  bool isRestricted() const { return key && key->isRestricted(); }
  auth::Actor actor() const { return {.host = host, .key = key}; }
};

}  // namespace trainfs::mds
