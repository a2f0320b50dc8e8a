#include "mds/state/namespace/inodes.h"

#include <kj/debug.h>
#include <sys/stat.h>

#include <algorithm>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/buckets/unwritten.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/encodings.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/tiered_table.h"
#include "mds/state/namespace/trash/former_stripes.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "trainfs/base/clock_skew.h"

namespace trainfs::mds {
namespace {

// The inode, its data here, extended attributes, write marks and truncation go; its objects become
// garbage, unless the trash keeps it.
void destroy(Txn& txn, const InodeRecord& record, Time now) {
  InodeId inode = record.attributes.inode;
  if (!keepContent(txn, record) && record.isRegular())
    putGarbage(txn, inode, decodeLayoutOf(record));
  if (record.isDirectory()) eraseRemovalNotes(txn, inode);
  for (const auto& key : keysOf(txn, xattrPrefix(inode))) txn.erase(key);
  unrelateAll(txn, Relation::kWriter, inode);
  txn.erase(truncationKey(inode));
  txn.erase(dataKey(inode));
  if (record.isRegular()) eraseOrigin(txn, inode);
  txn.erase(usedGenerationKey(inode));
  txn.erase(heatKey(inode));
  if (record.isRegular()) eraseFromTable(txn, kFileHeatTable, inode);
  eraseAccessTime(txn, record.attributes);
  txn.erase(inodeKey(inode));
  if (record.isDirectory()) eraseFormerMdtsIfGone(txn, inode);
  charge(txn, &record.attributes, nullptr, now);
}

}  // namespace

std::optional<InodeRecord> findInode(const View& view, InodeId inode) {
  auto bytes = view.get(inodeKey(inode));
  if (!bytes) return std::nullopt;
  return decodeInode(inode, *bytes);
}

std::optional<InodeRecord> findIntactInode(const View& view, InodeId inode) {
  std::optional<InodeRecord> record;
  if (const auto bytes = view.get(inodeKey(inode)))
    (void)kj::runCatchingExceptions([&] { record = decodeInode(inode, *bytes); });
  return record;
}

Result<InodeRecord> loadInode(const View& view, InodeId inode) {
  auto record = findInode(view, inode);
  if (!record) return Errno(ESTALE);
  return *std::move(record);
}

Result<InodeRecord> loadDirectory(const View& view, InodeId inode) {
  auto record = loadInode(view, inode);
  if (!record && inode.birthMdt() != mdtIndex(view)) return Errno(kNameIsElsewhere);
  if (record && !record->isDirectory()) return Errno(ENOTDIR);
  return record;
}

Result<InodeRecord> loadDirectory(const View& view, InodeId inode, std::string_view name) {
  auto record = loadDirectory(view, inode);
  if (!record || hasNames(view, *record, nameHash(record->hashSeed, name))) return record;
  return Errno(kNameIsElsewhere);
}

Result<InodeRecord> loadLinkedDirectory(const View& view, InodeId inode) {
  auto record = loadDirectory(view, inode);
  if (record && record->attributes.links == 0) return Errno(ENOENT);
  return record;
}

Result<InodeRecord> loadLinkedDirectory(const View& view, InodeId inode, std::string_view name) {
  auto record = loadDirectory(view, inode, name);
  if (record && record->attributes.links == 0) return Errno(ENOENT);
  return record;
}

bool hasNames(const View& view, const InodeRecord& directory, uint64_t hash) {
  auto& stripes = directory.stripes;
  if (stripes.empty()) return true;
  return striping::mdtOf(stripes, directory.attributes.inode, hash) == mdtIndex(view);
}

void putInode(Txn& txn, const InodeRecord& record) {
  txn.put(inodeKey(record.attributes.inode), encodeInode(record));
}

bool rewindTimes(const View& view, Attributes& attributes, Time now) {
  if (!isFarAhead(std::max(attributes.ctime, attributes.setAt), now) ||
      featureLevels(view).level < kLevelClockSteps)
    return false;
  attributes.setAt = std::min(attributes.setAt, now);
  if (!isFarAhead(attributes.ctime, now)) return false;
  attributes.ctime = now;
  return true;
}

Time timeOfChange(const View& view, Attributes& attributes, Time now) {
  rewindTimes(view, attributes, now);
  // A client with async_dirops predicts the times of a directory.
  if (attributes.ctime <= now || S_ISDIR(attributes.mode) ||
      featureLevels(view).level < kLevelClockSteps)
    return now;
  return nextNanosecond(attributes.ctime);
}

void touch(const View& view, Attributes& attributes, Time now) {
  const Time time = timeOfChange(view, attributes, now);
  attributes.ctime = std::max(attributes.ctime, time);
}

void touchDirectory(const View& view, InodeRecord& directory, Time now) {
  touch(view, directory.attributes, now);
  directory.attributes.mtime = directory.attributes.ctime;
}

bool dropLink(Txn& txn, InodeRecord record, const Holders& holders, Time now) {
  auto& attributes = record.attributes;
  KJ_REQUIRE(attributes.links > 0, "a link refers to an inode whose link count is 0",
             attributes.inode.value);
  attributes.links = record.isDirectory() ? 0 : attributes.links - 1;
  touch(txn, attributes, now);
  bool kept = attributes.links > 0;
  if (!kept) {
    for (const auto& [inode, session] : holders) {
      if (inode != attributes.inode || !txn.get(sessionKey(session))) continue;
      relate(txn, Relation::kOrphan, session, inode);
      kept = true;
    }
  }
  if (kept)
    putInode(txn, record);
  else
    destroy(txn, record, now);
  return kept;
}

bool isSealEnforced(const View& view, const Attributes& inode) {
  return (inode.flags & kSealed) != 0 && featureLevels(view).level >= kLevelOwnedSnapshots;
}

std::string dataOf(const View& view, InodeId inode) {
  return std::string(view.get(dataKey(inode)).value_or(std::string_view()));
}

void cutData(Txn& txn, InodeId inode, uint64_t sizeBytes) {
  auto data = dataOf(txn, inode);
  if (data.size() <= sizeBytes) return;
  data.resize(sizeBytes);
  if (data.empty())
    txn.erase(dataKey(inode));
  else
    txn.put(dataKey(inode), data);
}

bool related(const View& view, Relation relation, SessionId session, InodeId inode) {
  return view.get(bySessionKey(relation, session, inode)).has_value();
}

void relate(Txn& txn, Relation relation, SessionId session, InodeId inode) {
  txn.put(bySessionKey(relation, session, inode), {});
  txn.put(byInodeKey(relation, inode, session), {});
  if (relation != Relation::kWriter) return;
  interruptEncoding(txn, inode);
  noteWriter(txn, inode);
}

void unrelate(Txn& txn, Relation relation, SessionId session, InodeId inode) {
  txn.erase(bySessionKey(relation, session, inode));
  txn.erase(byInodeKey(relation, inode, session));
  if (relation == Relation::kWriter) noteWriterGone(txn, inode);
}

void unrelateAll(Txn& txn, Relation relation, InodeId inode) {
  for (SessionId session : sessionsOf(txn, relation, inode))
    unrelate(txn, relation, session, inode);
}

std::vector<InodeId> inodesOf(const View& view, Relation relation, SessionId session, size_t most) {
  std::vector<InodeId> inodes;
  for (const auto& key : keysOf(view, bySessionPrefix(relation, session), most))
    inodes.push_back({relatedId(key)});
  return inodes;
}

std::vector<SessionId> sessionsOf(const View& view, Relation relation, InodeId inode) {
  return view.collect(byInodePrefix(relation, inode),
                      [](auto key, auto) { return SessionId{relatedId(key)}; });
}

void releaseHold(Txn& txn, SessionId session, InodeId inode, Time now) {
  unrelate(txn, Relation::kWriter, session, inode);
  if (!related(txn, Relation::kOrphan, session, inode)) return;
  unrelate(txn, Relation::kOrphan, session, inode);
  if (!sessionsOf(txn, Relation::kOrphan, inode).empty()) return;
  auto record = findInode(txn, inode);
  KJ_REQUIRE(record.has_value() && record->attributes.links == 0,
             "an orphan record refers to a missing or linked inode", inode.value);
  destroy(txn, *record, now);
}

void putGarbage(Txn& txn, InodeId inode, const Layout& layout) {
  if (!dropHolder(txn, inode, layout) || !striping::anyInstantiated(layout)) return;
  txn.put(garbageKey(layout.objectInode(inode), layout.generation), encodeUnowned(layout));
}

std::vector<std::string> keysOf(const View& view, std::string_view prefix, size_t most) {
  std::vector<std::string> keys;
  view.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    if (keys.size() == most) return false;
    keys.emplace_back(key);
    return true;
  });
  return keys;
}

}  // namespace trainfs::mds
