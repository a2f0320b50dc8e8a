#include "mds/server/keys/keyring_sync.h"

#include <kj/debug.h>

#include "mds/server/keys/key_records.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/settings/stored_policy.h"

namespace trainfs::mds {
namespace {

void signOwnKey(const View& view, std::string_view record, auth::Keyring& keyring) {
  const auto authorities = decodeAuthorities(record);
  // NOLINTNEXTLINE(bugprone-suspicious-semicolon): it is in the macro
  KJ_REQUIRE(authorities.has_value(), "the record of the authority is corrupt");
  const auto present = keyring.credential();
  if (present && present->key.id == kOwnKeyId && present->key.authority == authorities->own) return;
  const auth::KeyInfo key{.fsname = fsname(view),
                          .name = std::string(kOwnKeyName),
                          .id = kOwnKeyId,
                          .role = auth::Role::kServer};
  keyring.setBuiltIn(auth::parseKeyFile(
      issueKeyFile(authorities->find(authorities->own)->authority, key), "the store of MDT0000"));
}

}  // namespace

void syncKeyring(const View& view, auth::Keyring& keyring) {
  const uint64_t version = storedPolicyVersion(view);
  if (version == 0) return;
  // The key comes first, because the policy may refuse connections that have none.
  if (const auto authorities = view.get(kAuthoritiesKey)) signOwnKey(view, *authorities, keyring);
  if (version > keyring.policyVersion()) keyring.learn(view.get(kAuthPolicyKey).value_or(""));
}

}  // namespace trainfs::mds
