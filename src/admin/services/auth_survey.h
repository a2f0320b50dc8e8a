// Asks every replica of every MDT which keys it and its peers use. Takes a bounded time.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "admin/cluster/mounts.h"
#include "auth/policy.h"

namespace trainfs::tfs {

// See AuthPeer in mds.capnp.
struct PeerAuth {
  std::string kind, name, host, key;
  uint64_t keyId = 0;
  uint32_t generation = 0;  // 0: unknown, because it is not connected
  uint64_t authority = 0;

  bool isMds() const { return kind == "replica" || kind == "mdt"; }
  std::string describe() const;
  friend auto operator<=>(const PeerAuth&, const PeerAuth&) = default;
};

// See AuthStatus in mds.capnp.
struct ServerAuth {
  uint32_t mdt = 0;
  std::string target;  // the name of the MDT
  HostPort address;
  std::string error;  // not empty: it did not reply, and why
  bool leads = false;
  uint64_t appliedIndex = 0;
  auth::Mode mode = auth::Mode::kOff;
  uint64_t policyVersion = 0;
  std::string key, keyFile;

  std::string describe() const;
};

struct AuthSurvey {
  std::string error;  // not empty: MDT0 has no leader, so other MDTs and OSTs are unknown
  std::vector<ServerAuth> servers;
  std::vector<PeerAuth> peers;  // sorted; one that several servers report is listed once
  std::vector<std::string> downOsts;

  // Each returns lines for a person to read.
  std::vector<std::string> unreachable() const;
  std::vector<std::string> withoutKey(const std::string& fsname) const;
  std::vector<std::string> peersThat(const std::function<bool(const PeerAuth&)>& match) const;
};

AuthSurvey surveyAuth(const Mount& mount);

// Waits until every server that replies has that version of the policy, and the replicas of MDT0
// have applied it. Throws Failure after a timeout.
enum class AwaitAt : uint8_t { kAllMdts, kMdt0 };
AuthSurvey awaitPolicy(const Mount& mount, uint64_t version, AwaitAt where = AwaitAt::kAllMdts);

// Prints a heading and the indented lines, unless there are none.
void printSection(const std::string& heading, const std::vector<std::string>& lines);

}  // namespace trainfs::tfs
