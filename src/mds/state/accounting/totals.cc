#include "mds/state/accounting/totals.h"

#include <kj/exception.h>

#include <algorithm>

#include "mds/state/model/keys.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/inodes.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

// With the copies that trainfs_stat() reports, but at least 1, or with the parity.
uint64_t storedBytesForTotals(const InodeRecord& file, uint64_t bytes) {
  const auto layout = striping::decodeLayout(file.layout);
  if (!layout) return bytes;
  const auto first = std::ranges::find(layout->components, false, &Component::isOnMdt);
  if (first == layout->components.end() || !first->instantiated()) return bytes;
  return storedBytes(first->chains.front(), bytes);
}

ShareId primaryNameOf(const InodeRecord& record) {
  return {record.parent, striping::hashOfCookie(record.place)};
}

Contribution contributionOfInode(const View& view, uint16_t mdt, InodeId inode) {
  // This MDT may have a copy of another's striped directory.
  const auto record = inode.birthMdt() == mdt ? findIntactInode(view, inode) : std::nullopt;
  if (!record || record->parent == kNoInode) return {};
  const auto& attributes = record->attributes;
  auto totals = totalsOfInode(attributes.mode, attributes.sizeBytes,
                              (attributes.usedBytes + kStatBlockBytes - 1) / kStatBlockBytes);
  if (record->isDirectory())
    return {inode, totals, primaryNameOf(*record), isSnapshotsEntry(*record, kSnapshotsName)};
  if (totals.regularBytes != 0)
    totals.replicatedBytes = storedBytesForTotals(*record, totals.regularBytes);
  if (record->isRegular() && view.hasAny(byInodePrefix(Relation::kWriter, inode))) totals.inUse = 1;
  return {record->parent, totals};
}

}  // namespace

bool isCountedKey(std::string_view key) {
  return std::ranges::find(kCountedPrefixes, key.substr(0, 1)) != kCountedPrefixes.end();
}

Contribution contributionOf(const View& view, uint16_t mdt, std::string_view key) {
  if (key.starts_with(kInodesPrefix)) {
    if (key.size() != kInodesPrefix.size() + sizeof(InodeId)) return {};
    return contributionOfInode(view, mdt, inodeOfKey(key));
  }
  Contribution contribution;
  if (!view.get(key)) return contribution;
  (void)kj::runCatchingExceptions([&] {
    contribution = key.starts_with(kHoldsPrefix)
                       ? Contribution{parseHoldKey(key).second, {.inUse = 1}}
                       : Contribution{placeOfLink(key).parent, {.furtherNames = 1}};
  });
  return contribution;
}

DirectoryTotals visibleTotals(const InodeRecord& directory, const TotalsRecord& record) {
  DirectoryTotals totals = record.own;
  totals += record.below;
  if (!isSnapshotsEntry(directory, kSnapshotsName)) totals += record.snapshots;
  return totals;
}

bool namesSnapshots(const View& view, const ShareId& name) {
  const auto directory = findIntactInode(view, name.first);
  return directory && name.second == nameHash(directory->hashSeed, kSnapshotsName);
}

PassedTotals totalsToPass(const View& view, InodeId directory, const TotalsRecord& record) {
  const auto inode = directory != kRootInode ? findIntactInode(view, directory) : std::nullopt;
  if (!inode || !inode->isDirectory() || inode->parent == kNoInode) return {};
  const ShareId name = primaryNameOf(*inode);
  return {.to = name,
          .isSnapshots = onSameMdt(directory, inode->parent) && namesSnapshots(view, name),
          .totals = visibleTotals(*inode, record)};
}

std::vector<ShareId> totalsIds(const View& view, const TotalsKey& first, const ShareId& end,
                               size_t most) {
  std::vector<ShareId> ids;
  view.scan(totalsKey(first), totalsPrefix(first.kind), [&](std::string_view bytes, auto) {
    const auto key = parseTotalsKey(bytes);
    if (!key) return true;
    if (key->mdt != first.mdt || key->id >= end) return false;
    ids.push_back(key->id);
    return ids.size() < most;
  });
  return ids;
}

uint64_t shareDigest(const View& view, TotalsKey::Kind kind, uint16_t mdt) {
  return findTotals<ShareDigest>(view, {.kind = kind, .mdt = mdt}).value_or(ShareDigest{}).sum;
}

uint64_t shareDigests(const View& view, TotalsKey::Kind kind) {
  uint64_t sum = 0;
  view.forEach(totalsPrefix(kind), [&](auto, std::string_view value) {
    sum += decodeTotals<ShareDigest>(value).value_or(ShareDigest{}).sum;
  });
  return sum;
}

}  // namespace trainfs::mds
