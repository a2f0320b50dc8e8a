#include "mds/state/namespace/trash/kept_inodes.h"

#include <kj/exception.h>

#include <algorithm>

#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

uint64_t addClamped(uint64_t value, int64_t more) {
  const auto amount = static_cast<uint64_t>(more);
  return more < 0 ? value - std::min(value, 0 - amount) : value + amount;
}

}  // namespace

bool mayHaveTrash(const View& view) {
  const auto levels = featureLevels(view);
  return std::max(levels.floor, levels.level) >= kLevelTrash;
}

std::optional<KeptInode> findKept(const View& view, InodeId inode) {
  const auto bytes = view.get(keptInodeKey(inode));
  return bytes ? decodeKeptInode(*bytes) : std::nullopt;
}

std::optional<InodeRecord> recordOfKept(InodeId inode, const KeptInode& kept) {
  std::optional<InodeRecord> record;
  if (kept.hasContent())
    (void)kj::runCatchingExceptions([&] { record = decodeInode(inode, kept.record); });
  return record;
}

std::optional<Layout> layoutOfKept(InodeId inode, const KeptInode& kept) {
  const auto record = recordOfKept(inode, kept);
  if (!record || !record->isRegular()) return std::nullopt;
  auto layout = striping::decodeLayout(record->layout);
  return layout ? std::optional(*std::move(layout)) : std::nullopt;
}

bool trashKeepsObjects(const View& view, InodeId source, uint32_t generation) {
  if (view.hasAny(keptHoldersPrefix(source, generation))) return true;
  const auto bytes = view.get(keptInodeKey(source));
  if (!bytes) return false;
  const auto kept = decodeKeptInode(*bytes);
  if (kept && !kept->hasContent()) return false;
  const auto layout = kept ? layoutOfKept(source, *kept) : std::nullopt;
  return !layout || (layout->generation == generation && layout->objectInode(source) == source);
}

bool isOnlyInTrash(const View& view, const ObjectId& object) {
  return trashKeepsObjects(view, object.inode, object.generation) && !fileOfObject(view, object);
}

std::set<InodeId> promisedRevivals(const View& view) {
  std::set<InodeId> sources;
  for (const auto& promise : promises(view))
    for (const auto& revival : promise.parts.revivals) sources.insert(revival.source);
  return sources;
}

uint64_t storedBytesOf(const KeptInode& kept) {
  constexpr uint64_t kKeyAndFixedBytes = 96;
  if (!kept.hasContent()) return 0;
  uint64_t bytes = kKeyAndFixedBytes + kept.record.size() + kept.data.size() + kept.origin.size();
  for (const auto& [name, value] : kept.xattrs) bytes += name.size() + value.size();
  return bytes;
}

// The holes of a sparse file are taken to be spread evenly.
std::map<uint32_t, uint64_t> chainBytesOf(InodeId inode, const KeptInode& kept) {
  std::map<uint32_t, uint64_t> bytes;
  const auto record = kept.isCounted ? recordOfKept(inode, kept) : std::nullopt;
  if (!record || !record->isRegular() || record->attributes.sizeBytes == 0) return bytes;
  const auto layout = striping::decodeLayout(record->layout);
  if (!layout) return bytes;
  const auto& file = record->attributes;
  const uint64_t used = std::min(file.usedBytes, file.sizeBytes);
  for (const auto& [object, chain, exists] : striping::objectsOf(inode, *layout, true)) {
    const unsigned __int128 size =
        striping::objectSize(*layout, object.component, object.stripe, file.sizeBytes);
    const uint64_t share = roundUpToAllocation(
        bytesPerMember(chain, static_cast<uint64_t>(size * used / file.sizeBytes)));
    if (share != 0) bytes[chain.value] += share;
  }
  return bytes;
}

void countTrashUsage(Txn& txn, uint32_t uid, int64_t entries, int64_t bytes) {
  if (entries == 0 && bytes == 0) return;
  const auto key = trashUserKey(uid);
  auto usage = decodeTrashUsage(txn.get(key).value_or("")).value_or(TrashUsage{});
  usage = {addClamped(usage.entries, entries), addClamped(usage.bytes, bytes)};
  if (usage == TrashUsage{})
    txn.erase(key);
  else
    txn.put(key, encodeTrashUsage(usage));
}

void countTrashChainBytes(Txn& txn, ChainId chain, uint32_t uid, int64_t bytes) {
  const auto key = trashChainKey(chain, uid);
  const uint64_t sum = addClamped(decodeTrashBytes(txn.get(key).value_or("")).value_or(0), bytes);
  if (sum == 0)
    txn.erase(key);
  else
    txn.put(key, encodeTrashBytes(sum));
}

void replaceKept(Txn& txn, InodeId inode, const KeptInode* before, const KeptInode* after) {
  for (const auto& [kept, sign] : {std::pair(before, -1), std::pair(after, 1)}) {
    if (kept == nullptr) continue;
    countTrashUsage(txn, kept->holder, 0, sign * static_cast<int64_t>(storedBytesOf(*kept)));
    for (const auto& [chain, bytes] : chainBytesOf(inode, *kept))
      countTrashChainBytes(txn, {chain}, kept->holder, sign * static_cast<int64_t>(bytes));
  }
  if (after == nullptr)
    txn.erase(keptInodeKey(inode));
  else
    txn.put(keptInodeKey(inode), encodeKeptInode(*after));
}

bool keepContent(Txn& txn, const InodeRecord& record) {
  const InodeId inode = record.attributes.inode;
  const auto before = findKept(txn, inode);
  if (!before || (before->restoredAs != kNoInode && !record.isDirectory())) return false;
  KeptInode kept = *before;
  InodeRecord current = record;
  current.attributes = withAccessTime(txn, record.attributes);
  kept.record = encodeInode(current);
  kept.xattrs = xattrsOf(txn, inode);
  if (!record.isRegular()) {
    replaceKept(txn, inode, &*before, &kept);
    return true;
  }
  const auto layout = decodeLayoutOf(record);
  kept.data = dataOf(txn, inode);
  kept.origin = txn.get(originKey(inode)).value_or("");
  kept.needsSize = isChanging(txn, inode);
  kept.isCounted = !layout.isShared();
  replaceKept(txn, inode, &*before, &kept);
  if (layout.isShared()) {
    txn.put(keptHolderKey(layout.objectInode(inode), layout.generation, inode), {});
    dropHolder(txn, inode, layout);
  }
  return true;
}

// Replicas compare their writes, so this writes nothing where older ones would not.
void eraseRemovalNotes(Txn& txn, InodeId directory) {
  if (const auto key = removalNotesKey(directory); txn.get(key)) txn.erase(key);
}

void releaseKept(Txn& txn, InodeId inode, const KeptInode& before, const KeptInode* after) {
  replaceKept(txn, inode, &before, after);
  const auto layout = layoutOfKept(inode, before);
  if (!layout || (after != nullptr && after->hasContent())) return;
  const InodeId source = layout->objectInode(inode);
  if (layout->isShared()) {
    txn.erase(keptHolderKey(source, layout->generation, inode));
    recountKeptHolders(txn, source, layout->generation);
  }
  const bool isHeld = txn.hasAny(sharesPrefix(source, layout->generation)) ||
                      txn.hasAny(keptHoldersPrefix(source, layout->generation)) ||
                      txn.get(replacedKey(source, layout->generation)).has_value();
  if (!isHeld && striping::anyInstantiated(*layout))
    txn.put(garbageKey(source, layout->generation), encodeUnowned(*layout));
}

// Only the first holder counts. The second may have been the first until now.
void recountKeptHolders(Txn& txn, InodeId source, uint32_t generation) {
  const auto keys = keysOf(txn, keptHoldersPrefix(source, generation), 2);
  if (keys.empty()) return;
  bool counts = !txn.hasAny(sharesPrefix(source, generation));
  for (const auto& key : keys) {
    const InodeId holder = inodeOfTrashKey(key).value_or(kNoInode);
    if (const auto before = findKept(txn, holder); before && before->isCounted != counts) {
      KeptInode after = *before;
      after.isCounted = counts;
      replaceKept(txn, holder, &*before, &after);
    }
    counts = false;
  }
}

}  // namespace trainfs::mds
