// The keys and the policy of a file system, as the leader of an MDT manages them. MDT0 issues keys
// and changes the policy; the other MDTs store its policy. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <memory>

#include "mds/maintenance/policy/policy_parts.h"

namespace trainfs::mds {

class AccessService;

class KeyService {
 public:
  KeyService(const PolicyParts& parts, AccessService& access);
  ~KeyService();
  KJ_DISALLOW_COPY_AND_MOVE(KeyService);

  // The rest of the service, for the files of this folder and the RPC layer.
  struct State;
  State& state() { return *state_; }

 private:
  std::unique_ptr<State> state_;
};

}  // namespace trainfs::mds
