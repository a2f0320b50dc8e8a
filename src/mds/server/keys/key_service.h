// The keys and the policy of a file system, as the leader of an MDT manages them. MDT0 issues keys
// and changes the policy; the other MDTs store its policy. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "mds/base/condition.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/server/keys/key_table.h"

namespace trainfs::mds {

class AccessService;

inline constexpr size_t kKeyChangesWaitingMax = 1024;

struct KeyOutcome {
  Refusal refusal;
  uint64_t policyVersion = 0;
  std::string certificates;
};

// Runs changes of the keys through MDT0's log, one at a time.
class KeyService {
 public:
  KeyService(const PolicyParts& parts, AccessService& access) : parts_(parts), access_(access) {}

  // `edit` may be called more than once.
  kj::Promise<KeyOutcome> change(std::function<Refusal(KeyTable&)> edit);
  // Looks up `key.path`. If `expected` is not kNoInode, the path must lead there.
  kj::Promise<KeyOutcome> create(auth::KeyInfo key, InodeId expected, std::string publicKey);

 private:
  const PolicyParts parts_;
  AccessService& access_;
  bool changing_ = false;
  size_t waiting_ = 0;
  Condition finished_;
};

}  // namespace trainfs::mds
