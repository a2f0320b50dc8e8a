#include "admin/health/key_health.h"

#include <spdlog/fmt/fmt.h>

#include <cstdint>
#include <ctime>

#include "admin/cluster/key_choice.h"
#include "admin/services/key_client.h"

namespace trainfs::tfs {
namespace {

constexpr int64_t kSecondsPerHour = 3600;
constexpr int64_t kExpiryNoticeHours = int64_t{14} * 24;

}  // namespace

std::vector<HealthFinding> diagnoseKeys(const Mount& mount, const ClusterStatus& status) {
  if (!status.error.empty() || status.authMode == auth::Mode::kOff) return {};
  if (const auto own = ownKey(mount); !own || own->role != auth::Role::kAdmin) return {};
  std::vector<ListedKey> keys;
  try {
    keys = KeyClient(mount).list();
  } catch (const Failure&) {
    return {};  // the leader has gone since the survey, and the next check will say so
  }
  std::vector<HealthFinding> findings;
  for (const auto& listed : keys) {
    const auth::KeyInfo& key = listed.key;
    const int64_t hoursLeft = (key.expires - std::time(nullptr)) / kSecondsPerHour;
    if (key.role == auth::Role::kClient || listed.revoked != 0 || key.expires == 0 ||
        hoursLeft >= kExpiryNoticeHours)
      continue;
    findings.push_back(
        {.severity = Severity::kNotice,
         .kind = "key_expires",
         .target = fmt::format("{} key '{}'", auth::roleName(key.role), key.name),
         .cause = listed.expired ? "it has expired"
                                 : fmt::format("it expires within {} h", hoursLeft + 1),
         .effect = "the programs that use it are refused after its expiry",
         .remedy = fmt::format("tfs key rotate {} --expires TIME {}; then install the new file",
                               key.name, mount.source)});
  }
  return findings;
}

}  // namespace trainfs::tfs
