// Stores keys and the authentication policy, and binds sessions to keys.
#include <algorithm>

#include "auth/grants.h"
#include "auth/policy.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/settings/stored_policy.h"

namespace trainfs::mds {

Result<Outcome> run(const BindSessionOp& op, const Command& /*command*/, Txn& txn) {
  if (op.keyId == 0 || op.secret.size() != auth::kSessionSecretBytes) return Errno(EINVAL);
  const auto bytes = txn.get(sessionKey(op.session));
  if (!bytes) return Errno(ESTALE);
  auto record = decodeSession(op.session, *bytes);
  if (record.keyId != 0) return Outcome{};
  record.keyId = op.keyId;
  record.secret = op.secret;
  txn.put(sessionKey(op.session), encodeSession(record));
  return Outcome{};
}

Result<Outcome> run(const StoreKeysOp& op, const Command& /*command*/, Txn& txn) {
  const auto policy = auth::decodePolicy(op.policy);
  const auto isForeign = [](const auto& record) {
    return !record.first.starts_with(kAuthPrefix) || record.first == kAuthPolicyKey ||
           record.first.size() > kNameBytesMax;
  };
  if (!policy || std::ranges::any_of(op.records, isForeign)) return Errno(EINVAL);
  const uint64_t version = storedPolicyVersion(txn);
  if (policy->version <= version || (mdtIndex(txn) == 0 && op.baseVersion != version))
    return Errno(EAGAIN);
  txn.put(kAuthPolicyKey, op.policy);
  for (const auto& [key, value] : op.records) {
    if (value.empty())
      txn.erase(key);
    else
      txn.put(key, value);
  }
  return Outcome{};
}

}  // namespace trainfs::mds
