// Which file system a mount source means when its servers disagree. Used by a client or tool that
// remembers no identity yet. Pure. docs/design/identity.md.
#pragma once

#include <string>
#include <vector>

#include "protocol/identity.h"

namespace trainfs {

// One server's reply to hello.
struct ServerIdentity {
  std::string address;  // HOST:PORT, as the source names it
  FileSystemId identity;
  std::vector<std::string> members;  // the replicas of its MDT; empty if it is the only one
};

struct IdentityChoice {
  FileSystemId identity;  // has no UUID if there is a conflict, or if no server reports one
  std::string conflict;   // not empty: the source is ambiguous, and what to do
};

IdentityChoice chooseIdentity(const std::vector<ServerIdentity>& servers);

// What an operator does about a server that identityMismatch() refuses.
inline constexpr const char* kStrangerAdvice =
    "stop that server; to use it as a replica, format it with mkfs.trainfs --mdt --replica and run "
    "tfs mds add";

}  // namespace trainfs
