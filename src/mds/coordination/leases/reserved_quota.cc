#include "mds/coordination/leases/reserved_quota.h"

#include <algorithm>
#include <optional>
#include <set>
#include <variant>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/privileges.h"
#include "mds/state/namespace/trash/revival.h"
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

// A copy gets the group of its source if the caller is in it. A directory that the same page makes
// is not in the store, and passes on only owners that an earlier action has.
std::set<QuotaOwner> ownersChargedBy(const View& view, const Identity& identity,
                                     const TreeAction& action) {
  const auto parent = findInode(view, action.directory);
  Attributes copy =
      ownersOfNewFile(parent ? parent->attributes : Attributes{}, identity.uid, identity.gid);
  const auto inherited = chargedOwners(copy);
  std::set<QuotaOwner> owners(inherited.begin(), inherited.end());
  const auto source = findInode(view, action.source);
  if (source && maySetGroupId(identity, source->attributes.gid)) copy.gid = source->attributes.gid;
  for (const auto& owner : chargedOwners(copy)) owners.insert(owner);
  return owners;
}

InodeId holdNearLimitOf(const View& view, const DirectoryHolds& holds, QuotaOwner owner,
                        uint64_t newInodes) {
  const uint64_t reserved = holds.countReserving(owner) * kInodesReservedPerHold;
  if (reserved == 0 || hasInodesLeft(view, owner, reserved + kInodesInFlight + newInodes))
    return kNoInode;
  return holds.findReserving(owner);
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
                        const Attributes& file, size_t mdts) {
  return std::ranges::all_of(chargedOwners(file), [&](QuotaOwner owner) {
    const uint64_t reserved = (holds.countReserving(owner, directory) + 1) * kInodesReservedPerHold;
    return hasInodesLeft(view, owner, (mdts * reserved) + (2 * kInodesInFlight));
  });
}

InodeId holdNearQuota(const View& view, const DirectoryHolds& holds, const Identity& identity,
                      const Operation& op) {
  if (ignoresQuotas(identity)) return kNoInode;
  for (const auto& owner : ownersChargedBy(view, identity, op))
    if (const InodeId held = holdNearLimitOf(view, holds, owner, 0); held != kNoInode) return held;
  return kNoInode;
}

InodeId holdNearQuota(const View& view, const DirectoryHolds& holds, const Identity& identity,
                      const std::vector<TreeAction>& actions) {
  if (!holds.anyReserved() || ignoresQuotas(identity)) return kNoInode;
  std::set<QuotaOwner> owners;
  for (const auto& action : actions)
    if (action.kind == TreeAction::kCopy || action.kind == TreeAction::kCopySealed ||
        action.kind == TreeAction::kTakeAttributes)
      owners.merge(ownersChargedBy(view, identity, action));
  for (const auto& owner : owners)
    if (const InodeId held = holdNearLimitOf(view, holds, owner, actions.size()); held != kNoInode)
      return held;
  return kNoInode;
}

InodeId holdNearQuota(const View& view, const DirectoryHolds& holds, const Identity& identity,
                      const std::vector<TrashAction>& actions) {
  if (!holds.anyReserved() || ignoresQuotas(identity)) return kNoInode;
  std::set<QuotaOwner> owners;
  for (const auto& action : actions) {
    auto source = action.restores() ? findRestoreSource(view, action.source) : std::nullopt;
    if (!source) continue;
    source->record.attributes.project = action.project;
    for (const auto& owner : chargedOwners(source->record.attributes)) owners.insert(owner);
  }
  for (const auto& owner : owners)
    if (const InodeId held = holdNearLimitOf(view, holds, owner, actions.size()); held != kNoInode)
      return held;
  return kNoInode;
}

}  // namespace trainfs::mds
