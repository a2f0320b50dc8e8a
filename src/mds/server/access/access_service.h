// Decides what the sessions of restricted keys may reach (docs/design/security.md). Owned by the
// MDS event loop.
#pragma once

#include <kj/async.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "auth/key_info.h"
#include "mds/coordination/multi_mdt/peer_mdt_interface.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "trainfs/protocol/file_lock.h"
#include "trainfs/protocol/reclaim.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// What a client says it has when it opens or resumes a session.
struct SessionClaims {
  std::vector<OpenedFile> opens;
  std::vector<FileLock> locks;
  std::optional<Reclaim> reclaim;
};

class AccessService {
 public:
  using Peers = std::function<PeerMdt&(uint16_t mdt)>;
  AccessService(const PolicyParts& parts, Peers peers);
  ~AccessService();
  KJ_DISALLOW_COPY_AND_MOVE(AccessService);

  // Returns the claims that a restricted key is entitled to. `resumed` is null for a new session.
  kj::Promise<SessionClaims> vet(auth::PeerKey key, std::shared_ptr<Session> resumed,
                                 SessionClaims claims);
  // The directory at an absolute path, on whichever MDT. It follows no symbolic link (ELOOP).
  // ENOENT, ENOTDIR. EINVAL: the path has "..".
  kj::Promise<Result<InodeId>> resolveDirectory(std::string path);

  // The rest of the service, for the files of this folder and the RPC layer.
  struct State;
  State& state() { return *state_; }

 private:
  std::unique_ptr<State> state_;
};

}  // namespace trainfs::mds
