#include "mds/maintenance/fsck/trash_check.h"

#include <xxhash.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "mds/state/namespace/trash/trash_repair.h"

namespace trainfs::mds {
namespace {

// It is odd, so that no single difference vanishes in the product.
uint64_t weightOfKept(InodeId inode) {
  return XXH3_64bits(&inode.value, sizeof inode.value) | 1U;
}

std::string ownerOfTrashUsage(std::string_view key) {
  if (const auto uid = parseTrashUserKey(key)) return "user " + std::to_string(*uid);
  const auto [chain, uid] = parseTrashChainKey(key).value();
  return "user " + std::to_string(uid) + " on chain " + std::to_string(chain.value);
}

}  // namespace

TrashCheck::TrashCheck(const View& view, Report report)
    : view_(view), report_(std::move(report)), mdt_(mdtIndex(view)), from_(kKeptInodesPrefix) {}

void TrashCheck::visit(std::string_view key, std::string_view value) {
  if (key.starts_with(kRemovedNamesPrefix)) {
    const auto id = parseRemovedNameKey(key);
    if (const auto name = decodeRemovedName(value); id && name) countName(*id, *name);
  } else if (key.starts_with(kKeptInodesPrefix)) {
    const auto inode = inodeOfTrashKey(key);
    if (const auto kept = decodeKeptInode(value); inode && kept) countKept(*inode, *kept);
  } else if (key.starts_with(kTrashUsersPrefix) && parseTrashUserKey(key)) {
    const auto usage = decodeTrashUsage(value).value_or(TrashUsage{});
    addUsage(std::string(key), usage.entries, usage.bytes, -1);
  } else if (key.starts_with(kTrashChainsPrefix) && parseTrashChainKey(key)) {
    addUsage(std::string(key), 0, decodeTrashBytes(value).value_or(0), -1);
  }
  if (auto problem = problemOfTrashRecord(view_, key, value); !problem.empty())
    report_(std::move(problem), {.key = std::string(key)});
}

void TrashCheck::countName(const RemovedNameId& id, const RemovedName& name) {
  const auto usage = usageOfRemovedName(id, name);
  addUsage(trashUserKey(name.remover.uid), usage.entries, usage.bytes, 1);
  if (isLocalReference(mdt_, name) && findKept(view_, name.inode))
    groupOf(name.inode).balance -= weightOfKept(name.inode);
}

void TrashCheck::countKept(InodeId inode, const KeptInode& kept) {
  addUsage(trashUserKey(kept.holder), 0, storedBytesOf(kept), 1);
  for (const auto& [chain, bytes] : chainBytesOf(inode, kept))
    addUsage(trashChainKey({chain}, kept.holder), 0, bytes, 1);
  Group& group = groupOf(inode);
  group.balance += weightOfKept(inode) * kept.references;
  group.hasUnreferenced |= kept.references == 0;
}

// A corrupt amount may wrap.
void TrashCheck::addUsage(const std::string& key, uint64_t entries, uint64_t bytes, int sign) {
  const auto add = [sign](int64_t& sum, uint64_t amount) {
    sum = static_cast<int64_t>(static_cast<uint64_t>(sum) + (sign < 0 ? 0 - amount : amount));
  };
  Shortfall& shortfall = shortfalls_[key];
  add(shortfall.entries, entries);
  add(shortfall.bytes, bytes);
}

TrashCheck::Group& TrashCheck::groupOf(InodeId inode) {
  return groups_[(weightOfKept(inode) >> 32) % kGroups];
}

bool TrashCheck::finish(uint64_t records) {
  bool isPaused = false;
  const auto step = [&](std::string_view key, std::optional<std::string_view> value) {
    if (key > kRemovedNamesPrefix && !key.starts_with(kRemovedNamesPrefix)) return false;
    if (records-- == 0) {
      from_ = key;
      isPaused = true;
      return false;
    }
    if (value) recount(key, *value);
    return true;
  };
  if (std::ranges::any_of(groups_, &Group::isSuspect)) view_.walk(std::string(from_), step);
  if (!isPaused) reportCounts();
  return isPaused;
}

// The kept inodes come before the names.
void TrashCheck::recount(std::string_view key, std::string_view value) {
  if (key.starts_with(kKeptInodesPrefix)) {
    const auto inode = inodeOfTrashKey(key);
    if (!inode || !groupOf(*inode).isSuspect()) return;
    if (const auto kept = decodeKeptInode(value)) recounted_[*inode].stored = kept->references;
  } else if (key.starts_with(kRemovedNamesPrefix) && parseRemovedNameKey(key)) {
    const auto name = decodeRemovedName(value);
    if (!name || !isLocalReference(mdt_, *name)) return;
    if (const auto found = recounted_.find(name->inode); found != recounted_.end())
      ++found->second.counted;
  }
}

void TrashCheck::reportCounts() {
  for (const auto& [key, shortfall] : shortfalls_) {
    if (shortfall.entries == 0 && shortfall.bytes == 0) continue;
    report_("wrong usage of the trash: " + ownerOfTrashUsage(key),
            {.key = key, .bytes = shortfall.bytes, .inodes = shortfall.entries});
  }
  for (const auto& [inode, references] : recounted_) {
    if (references.stored == references.counted && references.stored != 0) continue;
    report_("wrong count of names in the trash: inode " + std::to_string(inode.value),
            mendOfReferences(inode, references.stored, references.counted));
  }
}

}  // namespace trainfs::mds
