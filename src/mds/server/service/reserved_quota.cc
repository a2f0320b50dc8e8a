#include "mds/server/service/reserved_quota.h"

#include <algorithm>
#include <optional>
#include <variant>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/privileges.h"
#include "trainfs/protocol/batch.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kInodesReservedPerHold = kGrantsPerHoldMax * kNumbersPerGrantMax;
// For mutations that have passed the check and are not in the store yet.
constexpr uint64_t kInodesInFlight = 256;

// The soft limit counts too, so that its grace period begins with a synchronous create.
bool hasInodesLeft(const View& view, QuotaOwner owner, uint64_t wanted) {
  const QuotaOf inodes = quotaOf(view, owner.kind, owner.id).inodes;
  const auto admits = [&](uint64_t limit) { return limit == 0 || inodes.all() + wanted <= limit; };
  return admits(inodes.soft) && admits(inodes.hard);
}

// The owners that the mutation may charge an inode to.
std::vector<QuotaOwner> ownersChargedBy(const View& view, const Identity& identity,
                                        const Operation& op) {
  if (const auto* create = std::get_if<CreateOp>(&op)) {
    const auto parent = findInode(view, create->parent);
    if (!parent) return {};
    return chargedOwners(ownersOfNewFile(parent->attributes, identity.uid, identity.gid));
  }
  const auto* set = std::get_if<SetAttrOp>(&op);
  if (set == nullptr || (set->mask & kSetGid) == 0) return {};
  return {{QuotaKind::kGroup, set->gid}};
}

}  // namespace

Attributes ownersOfNewFile(const Attributes& directory, uint32_t uid, uint32_t gid) {
  return {
      .uid = uid, .gid = inheritedGroup(directory, gid), .project = inheritedProject(directory)};
}

std::vector<QuotaOwner> chargedOwners(const Attributes& file) {
  std::vector<QuotaOwner> owners;
  for (const auto kind : kQuotaKinds)
    if (const uint32_t id = quotaIdOf(file, kind); isCounted(kind, id))
      owners.push_back({kind, id});
  return owners;
}

bool hasQuotaLimits(const View& view, const Attributes& file) {
  return std::ranges::any_of(chargedOwners(file), [&](QuotaOwner owner) {
    return quotaOf(view, owner.kind, owner.id).hasLimits();
  });
}

// The wider margin keeps the next synchronous create from recalling the hold at once.
bool quotasAdmitNumbers(const View& view, const DirectoryHolds& holds, InodeId directory,
                        const Attributes& file) {
  return std::ranges::all_of(chargedOwners(file), [&](QuotaOwner owner) {
    const uint64_t reserved = (holds.countReserving(owner, directory) + 1) * kInodesReservedPerHold;
    return hasInodesLeft(view, owner, reserved + (2 * kInodesInFlight));
  });
}

InodeId holdNearQuota(const View& view, const DirectoryHolds& holds, const Identity& identity,
                      const Operation& op) {
  if (ignoresQuotas(identity)) return kNoInode;
  for (const auto& owner : ownersChargedBy(view, identity, op)) {
    const uint64_t reserved = holds.countReserving(owner) * kInodesReservedPerHold;
    if (reserved != 0 && !hasInodesLeft(view, owner, reserved + kInodesInFlight))
      return holds.findReserving(owner);
  }
  return kNoInode;
}

}  // namespace trainfs::mds
