#include "mds/state/namespace/trash/trash_repair.h"

#include <optional>
#include <utility>
#include <vector>

#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/paged_scan.h"
#include "mds/state/namespace/trash/former_stripes.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

std::string trashProblem(const char* what, InodeId inode) {
  return std::string(what) + ": inode " + std::to_string(inode.value);
}

bool isStoredInode(const View& view, InodeId inode) {
  return view.get(inodeKey(inode)).has_value();
}

// ---- removed names ----

bool fitsItsKey(uint16_t mdt, const RemovedNameId& id, const RemovedName& name) {
  return id.name.empty() == (name.kind == RemovedName::kClosing) &&
         (name.kind != RemovedName::kReference || name.inode.birthMdt() == mdt);
}

// A name may outlive the kept inode of a file that is gone.
bool lacksKeptInode(const View& view, const RemovedName& name) {
  return isLocalReference(mdtIndex(view), name) && !view.get(keptInodeKey(name.inode)) &&
         isStoredInode(view, name.inode);
}

std::string problemOfRemovedName(const View& view, const RemovedNameId& id,
                                 std::string_view value) {
  const auto name = decodeRemovedName(value);
  if (!name || !fitsItsKey(mdtIndex(view), id, *name))
    return trashProblem("corrupt name in the trash of a directory", id.directory);
  if (!view.get(removalAgeKey(name->remover.uid, id)))
    return trashProblem("name in the trash is not in the index by age", name->inode);
  if (lacksKeptInode(view, *name))
    return trashProblem("name in the trash has no kept inode", name->inode);
  return {};
}

void mendRemovedName(Txn& txn, const RemovedNameId& id) {
  const auto name = findRemovedName(txn, id);
  if (!name) return txn.erase(removedNameKey(id));
  const uint32_t uid = name->remover.uid;
  if (!fitsItsKey(mdtIndex(txn), id, *name)) {
    const auto usage = usageOfRemovedName(id, *name);
    countTrashUsage(txn, uid, -static_cast<int64_t>(usage.entries),
                    -static_cast<int64_t>(usage.bytes));
    txn.erase(removalAgeKey(uid, id));
    return txn.erase(removedNameKey(id));
  }
  txn.put(removalAgeKey(uid, id), {});
  if (!lacksKeptInode(txn, *name)) return;
  const KeptInode kept{.references = 1, .lastRemoval = name->removal, .holder = uid};
  replaceKept(txn, name->inode, nullptr, &kept);
}

bool indexesRemovedName(const View& view, uint32_t uid, const RemovedNameId& id) {
  const auto name = findRemovedName(view, id);
  return name && name->remover.uid == uid;
}

// ---- kept inodes ----

std::optional<std::string> holderKeyOfKept(InodeId inode, const KeptInode& kept) {
  const auto layout = layoutOfKept(inode, kept);
  if (!layout || !layout->isShared()) return std::nullopt;
  return keptHolderKey(layout->objectInode(inode), layout->generation, inode);
}

bool isKeptHolderKey(const View& view, std::string_view key, InodeId holder) {
  const auto kept = findKept(view, holder);
  return kept && holderKeyOfKept(holder, *kept) == key;
}

bool hasUsableContent(InodeId inode, const KeptInode& kept) {
  const auto record = recordOfKept(inode, kept);
  return record && (!record->isRegular() || striping::decodeLayout(record->layout).ok());
}

// Whether it still leads to something that can be restored.
bool isUsefulKept(const View& view, InodeId inode, const KeptInode& kept) {
  if (inode.birthMdt() != mdtIndex(view)) return false;
  if (isStoredInode(view, inode)) return true;
  return kept.hasContent() ? hasUsableContent(inode, kept) : kept.restoredAs != kNoInode;
}

bool shouldBeCounted(const View& view, InodeId inode, const KeptInode& kept) {
  const auto layout = layoutOfKept(inode, kept);
  if (!layout || !layout->isShared()) return layout.has_value();
  const InodeId source = layout->objectInode(inode);
  const auto first = keysOf(view, keptHoldersPrefix(source, layout->generation), 1);
  return !view.hasAny(sharesPrefix(source, layout->generation)) && !first.empty() &&
         inodeOfTrashKey(first.front()) == inode;
}

std::string problemOfKept(const View& view, InodeId inode, std::string_view value) {
  const auto kept = decodeKeptInode(value);
  if (!kept || !isUsefulKept(view, inode, *kept))
    return trashProblem("corrupt or empty inode in the trash", inode);
  if (kept->hasContent() && isStoredInode(view, inode))
    return trashProblem("inode is both in the trash and outside it", inode);
  if (const auto key = holderKeyOfKept(inode, *kept); key && !view.get(*key))
    return trashProblem("file in the trash shares objects without a holder record", inode);
  if (kept->isCounted != shouldBeCounted(view, inode, *kept))
    return trashProblem("objects of a file in the trash are counted wrongly", inode);
  return {};
}

// MendOp::bytes is the stored count of references plus one, and 0 in any other repair.
void mendKept(Txn& txn, InodeId inode, const MendOp& op) {
  if (promisedRevivals(txn).contains(inode)) return;
  const auto before = findKept(txn, inode);
  if (!before) return txn.erase(op.key);
  KeptInode after = *before;
  const bool recounts = op.bytes == int64_t{before->references} + 1;
  if (recounts) after.references = static_cast<uint32_t>(op.inodes);
  if (const auto key = holderKeyOfKept(inode, *before)) txn.erase(*key);
  if (!isUsefulKept(txn, inode, after) || (recounts && after.references == 0))
    return replaceKept(txn, inode, &*before, nullptr);
  if (isStoredInode(txn, inode)) {
    after.record = after.data = after.origin = std::string();
    after.xattrs.clear();
    after.needsSize = false;
  }
  if (const auto key = holderKeyOfKept(inode, after)) txn.put(*key, {});
  after.isCounted = shouldBeCounted(txn, inode, after);
  replaceKept(txn, inode, &*before, &after);
}

// ---- the rest ----

bool areNotesOfDirectory(const View& view, InodeId directory, std::string_view value) {
  const auto record = findIntactInode(view, directory);
  return record && record->isDirectory() && decodeRemovalNotes(value).has_value();
}

bool isIntactUsage(std::string_view key, std::string_view value) {
  if (key.starts_with(kTrashUsersPrefix))
    return parseTrashUserKey(key) && decodeTrashUsage(value).value_or(TrashUsage{}) != TrashUsage{};
  return key.starts_with(kTrashChainsPrefix) && parseTrashChainKey(key) &&
         decodeTrashBytes(value).value_or(0) != 0;
}

void addMissingUsage(Txn& txn, const MendOp& op) {
  if (op.key.starts_with(kTrashUsersPrefix)) {
    if (const auto uid = parseTrashUserKey(op.key)) countTrashUsage(txn, *uid, op.inodes, op.bytes);
  } else if (op.key.starts_with(kTrashChainsPrefix)) {
    if (const auto owner = parseTrashChainKey(op.key))
      countTrashChainBytes(txn, owner->first, owner->second, op.bytes);
  }
}

bool mayWriteItsObjects(const View& view, InodeId source, uint32_t generation) {
  const auto record = findIntactInode(view, source);
  if (!record) return false;
  const auto layout = striping::decodeLayout(record->layout);
  return layout && layout->generation == generation && layout->source == kNoInode;
}

}  // namespace

bool isLocalReference(uint16_t mdt, const RemovedName& name) {
  return name.kind != RemovedName::kClosing && name.inode.birthMdt() == mdt;
}

std::string problemOfTrashRecord(const View& view, std::string_view key, std::string_view value) {
  if (const auto id = parseRemovedNameKey(key); id && key.starts_with(kRemovedNamesPrefix))
    return problemOfRemovedName(view, *id, value);
  if (const auto age = parseRemovalAgeKey(key); age && key.starts_with(kRemovalAgesPrefix)) {
    if (indexesRemovedName(view, age->first, age->second)) return {};
    return trashProblem("index of the trash has a missing name of a directory",
                        age->second.directory);
  }
  const auto inode = inodeOfTrashKey(key);
  if (inode && key.starts_with(kKeptInodesPrefix)) return problemOfKept(view, *inode, value);
  if (inode && key.starts_with(kKeptHoldersPrefix)) {
    if (isKeptHolderKey(view, key, *inode)) return {};
    return trashProblem("holder record of a file in the trash that lacks these objects", *inode);
  }
  if (inode && key.starts_with(kRemovalNotesPrefix)) {
    if (areNotesOfDirectory(view, *inode, value)) return {};
    return trashProblem("notes on removals are corrupt or belong to no directory", *inode);
  }
  if (isIntactUsage(key, value) || isFormerStripeKey(view, key)) return {};
  return "corrupt record of the trash: bytes " + std::to_string(value.size());
}

MendOp mendOfReferences(InodeId inode, uint32_t stored, uint32_t counted) {
  return {.key = keptInodeKey(inode), .bytes = int64_t{stored} + 1, .inodes = counted};
}

void mendTrashRecord(Txn& txn, const MendOp& op) {
  const std::string& key = op.key;
  if (const auto value = txn.get(key)) {
    if (const auto id = parseRemovedNameKey(key); id && key.starts_with(kRemovedNamesPrefix))
      return mendRemovedName(txn, *id);
    if (const auto inode = inodeOfTrashKey(key); inode && key.starts_with(kKeptInodesPrefix))
      return mendKept(txn, *inode, op);
    if (!problemOfTrashRecord(txn, key, *value).empty()) txn.erase(key);
  }
  addMissingUsage(txn, op);
}

std::string dropKeptClonesOfLiveFiles(Txn& txn, std::string_view from) {
  std::vector<InodeId> holders;
  auto next = ScanPage(ScanPage::Rules{})
                  .read(txn, from, kKeptHoldersPrefix,
                        [&](std::string_view key, std::string_view /*value*/) {
                          if (const auto holder = inodeOfTrashKey(key)) holders.push_back(*holder);
                        });
  const auto promised = promisedRevivals(txn);
  for (const InodeId holder : holders) {
    const auto kept = findKept(txn, holder);
    const auto layout = kept ? layoutOfKept(holder, *kept) : std::nullopt;
    if (layout && !promised.contains(holder) &&
        mayWriteItsObjects(txn, layout->objectInode(holder), layout->generation))
      releaseKept(txn, holder, *kept, nullptr);
  }
  return next;
}

}  // namespace trainfs::mds
