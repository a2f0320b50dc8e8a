#include "backup/saved_quotas.h"

#include "admin/services/quota_client.h"
#include "backup_formats/quota_text.h"
#include "tree/failure.h"

namespace trainfs::tfs {
namespace {

// In the order of backup::SavedQuotas.
constexpr std::array kSavedQuotaKinds = {QuotaKind::kUser, QuotaKind::kGroup, QuotaKind::kProject};

// A refusal by the MDS has no message.
void requireQuotaCall(const Failure& error, const std::string& action) {
  if (!error) return;
  const std::string reason = error.message.empty() ? std::strerror(error.code) : error.message;
  const bool isRefused = error.code == EPERM || error.code == EACCES;
  throw Failure(error.code, "cannot " + action + ": " + reason +
                                (isRefused ? "; run it as root, with an admin key" : ""));
}

}  // namespace

std::string saveQuotas(const Mount& mount) {
  backup::SavedQuotas saved;
  for (size_t i = 0; i < saved.size(); ++i) {
    const auto answer = readQuotas(mount, kSavedQuotaKinds[i], 0, UINT32_MAX);
    requireQuotaCall(answer.error, "read the quota limits");
    // The other MDTs can lag behind MDT0.
    const auto graces = readQuotaGraces(mount, kSavedQuotaKinds[i]);
    requireQuotaCall(graces.error, "read the grace periods");
    saved[i].graceBytesSeconds = graces.graceBytesSeconds;
    saved[i].graceInodesSeconds = graces.graceInodesSeconds;
    for (const auto& [id, bytes, inodes] : answer.quotas)
      if (bytes.soft != 0 || bytes.hard != 0 || inodes.soft != 0 || inodes.hard != 0)
        saved[i].limits.push_back({id, bytes.soft, bytes.hard, inodes.soft, inodes.hard});
  }
  return backup::formatSavedQuotas(saved);
}

void restoreQuotas(const Mount& mount, const std::string& saved) {
  const auto parsed = backup::parseSavedQuotas(saved);
  if (!parsed)
    throw Failure(EUCLEAN, "the quota limits in the backup are malformed; use `tfs setquota`");
  for (size_t i = 0; i < parsed->size(); ++i) {
    const QuotaKind kind = kSavedQuotaKinds[i];
    const auto& of = (*parsed)[i];
    requireQuotaCall(setQuotaGrace(mount, kind, of.graceBytesSeconds, of.graceInodesSeconds),
                     std::string("set the grace periods of ") + kindName(kind) + "s");
    for (const auto& each : of.limits) {
      const Quota quota{.id = each.id,
                        .bytes = {.soft = each.softBytes, .hard = each.hardBytes},
                        .inodes = {.soft = each.softInodes, .hard = each.hardInodes}};
      requireQuotaCall(
          setQuota(mount, kind, quota),
          std::string("set the quota of ") + kindName(kind) + " " + std::to_string(each.id));
    }
  }
}

}  // namespace trainfs::tfs
