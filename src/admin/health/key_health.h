// What `tfs health` says about keys: those that end soon, and those that MDT0 refuses.
#pragma once

#include <cstdint>
#include <vector>

#include "admin/health/diagnosis.h"
#include "admin/services/auth_survey.h"
#include "admin/services/key_client.h"

namespace trainfs::tfs {

// Of each kind. One more finding counts the rest.
inline constexpr size_t kKeyFindingsMax = 20;

struct KeyFacts {
  std::vector<ListedKey> keys;
  std::vector<PeerAuth> peers;
  std::vector<RefusedPeer> refused;
  int64_t nowSeconds = 0;  // since 1970
};

// `source` is named in the commands of the remedies. Pure.
std::vector<HealthFinding> diagnoseKeys(const std::string& source, const KeyFacts& facts);

// Queries the servers. A caller without an admin key learns only about its own key.
CheckResult checkKeys(const Mount& mount, const ClusterSurvey& survey);

}  // namespace trainfs::tfs
