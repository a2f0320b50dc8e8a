#include "mds/state/namespace/namespace.h"

#include <dirent.h>
#include <kj/debug.h>
#include <sys/stat.h>

#include <algorithm>

#include "mds/state/model/command_record.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/layout_text.h"
#include "striping/placement.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

Node toNode(const View& view, const InodeRecord& record, AccessTimeReader* times = nullptr) {
  return {.attributes = times != nullptr ? times->current(record.attributes)
                                         : withAccessTime(view, record.attributes),
          .layoutRecord = record.layout,
          .parent = coveringDirectory(view, record),
          .stripes = record.stripes,
          .hashSeed = record.hashSeed};
}

bool isAllOnMdt(const Node& node) {
  uint64_t size = node.attributes.sizeBytes;
  return S_ISREG(node.attributes.mode) && size != 0 &&
         !striping::isReleasedRecord(node.layoutRecord) &&
         striping::bytesOnMdt(node.layout(), {0, size}) == size;
}

Node requireNode(const View& view, const EntryRecord& entry, AccessTimeReader* times = nullptr) {
  auto record = findInode(view, entry.inode);
  if (!record && entry.inode.birthMdt() != mdtIndex(view))
    return nodeElsewhere(entry.inode, entry.type);
  KJ_REQUIRE(record.has_value(), "a directory entry refers to a missing inode", entry.inode.value);
  if (!record->stripes.empty()) return nodeElsewhere(entry.inode, entry.type);
  return toNode(view, *record, times);
}

uint64_t number(const View& view, std::string_view key) {
  const auto found = findNumber(view, key);
  KJ_REQUIRE(found.has_value(), "a number record is missing from the metadata store",
             std::string(key));
  return *found;
}

}  // namespace

Layout Node::layout() const {
  return decodeLayoutOf(attributes.inode, layoutRecord);
}

Node nodeElsewhere(InodeId inode, uint8_t type) {
  Node node{.elsewhere = true};
  node.attributes.inode = inode;
  node.attributes.mode = uint32_t{type} << 12;
  return node;
}

Result<Node> loadNode(const View& view, InodeId inode) {
  auto record = loadInode(view, inode);
  if (!record) return record.error();
  return toNode(view, *record);
}

Result<Node> lookup(const View& view, InodeId parent, std::string_view name) {
  if (name.size() > kNameBytesMax) return Errno(ENAMETOOLONG);
  auto directory = loadDirectory(view, parent);
  if (!directory) return directory.error();
  // The kernel asks for it only after a file handle, to find the way from a directory to the root.
  if (name == "..") {
    InodeId above = parent == kRootInode ? parent : directory->parent;
    if (above == kNoInode) return Errno(ESTALE);
    auto record = findInode(view, above);
    if (!record || !record->stripes.empty()) return nodeElsewhere(above, DT_DIR);
    return toNode(view, *record);
  }
  if (!hasNames(view, *directory, nameHash(directory->hashSeed, name)))
    return Errno(kNameIsElsewhere);
  auto entry = findEntry(view, *directory, name);
  if (!entry) return Errno(ENOENT);
  return requireNode(view, entry->record);
}

Result<DirPage> readdir(const View& view, InodeId dir, uint64_t cookie, uint32_t entriesMax,
                        Listed listed, bool mayOmitSnapshots) {
  auto directory = loadDirectory(view, dir);
  if (!directory) return directory.error();
  if (cookie >= kCookieMax) return DirPage{.entries = {}, .names = {}, .end = true};
  auto first = EntryPlace::fromCookie(cookie + 1);
  if (!hasNames(view, *directory, first.hash)) return Errno(kNameIsElsewhere);
  const uint64_t end = striping::endOfStripe(directory->stripes, first.hash);
  DirPage page{.entries = {}, .names = {}, .end = true};
  if (end != striping::kNameHashEnd) page.next = EntryPlace{end, 0}.cookie() - 1;
  size_t left = std::min(entriesMax, kReaddirEntriesMax), bytes = 0;
  if (listed != Listed::kNames) page.entries.reserve(left);
  const bool omitsSnapshots =
      isSnapshotsEntry(*directory, kSnapshotsName) &&
      (mayOmitSnapshots || featureLevels(view).level >= kLevelOwnedSnapshots);
  auto from = entryPlaceKey(dir, first);
  AccessTimeReader times(view);
  view.scan(from, directoryPrefix(dir), [&](std::string_view key, std::string_view value) {
    auto [place, name] = parseEntryKey(key);
    // It takes no room, so only a page with `end` can be empty.
    if (omitsSnapshots && name == kSnapshotsName) return true;
    if (left == 0 || bytes >= kReaddirBytesMax) return page.end = false;
    if (place.hash >= end) return false;
    --left;
    auto entry = decodeEntry(value);
    if (listed == Listed::kNames) {
      pack({place.cookie(), entry.inode, entry.type, name}, page.names);
      return true;
    }
    auto& added = page.entries.emplace_back(
        DirEntry{std::string(name), place.cookie(), entry.inode, requireNode(view, entry, &times)});
    bytes += name.size() + sizeof(Node) + added.node.layoutRecord.size();
    if (listed == Listed::kNodesWithData && isAllOnMdt(added.node)) {
      added.data = dataOf(view, entry.inode);
      bytes += added.data->size();
    }
    return true;
  });
  return page;
}

Result<std::string> readlink(const View& view, InodeId inode) {
  auto record = loadInode(view, inode);
  if (!record) return record.error();
  if (!S_ISLNK(record->attributes.mode)) return Errno(EINVAL);
  return std::move(record->target);
}

Result<std::string> read(const View& view, InodeId inode) {
  auto record = loadInode(view, inode);
  if (!record) return record.error();
  if (!record->isRegular()) return Errno(EINVAL);
  if (isReleased(*record)) return Errno(ENODATA);
  return dataOf(view, inode);
}

Result<std::string> getxattr(const View& view, InodeId inode, std::string_view name) {
  auto record = loadInode(view, inode);
  if (!record) return record.error();
  if (name == kLayoutXattr) {
    if (record->layout.empty()) return Errno(ENODATA);
    return striping::formatLayout(decodeLayoutOf(*record));
  }
  if (name == striping::kStripesXattr) {
    if (!record->isDirectory()) return Errno(ENODATA);
    return striping::formatStripes(record->stripes, inode);
  }
  auto value = view.get(xattrKey(inode, name));
  if (!value) return Errno(ENODATA);
  return std::string(*value);
}

Result<std::vector<std::string>> listxattr(const View& view, InodeId inode) {
  auto record = loadInode(view, inode);
  if (!record) return record.error();
  return view.collect(xattrPrefix(inode),
                      [](auto key, auto) { return std::string(xattrName(key)); });
}

Layout inheritedLayout(const View& view, InodeId dir, std::string_view ofRoot) {
  for (InodeId from : {dir, kRootInode}) {
    auto record = findInode(view, from);
    if (record && record->isDirectory() && !record->layout.empty()) return decodeLayoutOf(*record);
  }
  if (ofRoot.empty()) return striping::defaultLayout();
  auto layout = striping::decodeLayout(ofRoot);
  KJ_REQUIRE(layout.ok(), "the default layout of the root directory is corrupt");
  return *std::move(layout);
}

std::vector<SessionRecord> sessions(const View& view) {
  return view.collect(kSessionsPrefix,
                      [](auto key, auto value) { return decodeSession(sessionOfKey(key), value); });
}

std::optional<SessionId> endedWithHolds(const View& view) {
  for (auto relation : {Relation::kOrphan, Relation::kWriter}) {
    for (SessionId next{1};;) {
      const auto holder = view.first(bySessionPrefix(relation, next), allSessionsPrefix(relation),
                                     [](auto key, auto) { return SessionId{relatingId(key)}; });
      if (!holder) break;
      if (!view.get(sessionKey(*holder))) return holder;
      next.value = holder->value + 1;
    }
  }
  return std::nullopt;
}

std::vector<InodeId> writtenBy(const View& view, SessionId session) {
  return inodesOf(view, Relation::kWriter, session);
}

std::vector<SessionId> writersOf(const View& view, InodeId inode) {
  return sessionsOf(view, Relation::kWriter, inode);
}

std::vector<InodeId> orphansOf(const View& view, SessionId session) {
  return inodesOf(view, Relation::kOrphan, session);
}

std::vector<Garbage> garbage(const View& view, size_t most, const Garbage* after) {
  std::vector<Garbage> all;
  std::string from(kGarbagePrefix);
  if (after != nullptr) from = garbageKey(after->inode, after->layout.generation) + '\0';
  view.scan(from, kGarbagePrefix, [&](std::string_view key, std::string_view value) {
    if (all.size() == most) return false;
    InodeId inode = inodeOfGarbageKey(key);
    auto layout = striping::decodeLayout(value);
    KJ_REQUIRE(layout.ok(), "the object deletion record is corrupt or has a newer version",
               inode.value);
    all.push_back({inode, *std::move(layout)});
    return true;
  });
  return all;
}

std::vector<Command> truncations(const View& view) {
  return view.collect(kTruncationsPrefix, [](auto, auto value) { return decodeCommand(value); });
}

bool truncating(const View& view, InodeId inode) {
  return view.get(truncationKey(inode)).has_value();
}

std::vector<OstRecord> osts(const View& view) {
  return view.collect(kOstsPrefix, [](auto, auto value) { return decodeOst(value); });
}

std::vector<MdtRecord> mdts(const View& view) {
  return view.collect(kMdtsPrefix, [](auto, auto value) { return decodeMdt(value); });
}

std::optional<uint64_t> findNumber(const View& view, std::string_view key) {
  const auto bytes = view.get(key);
  return bytes ? std::optional(decodeNumber(key, *bytes)) : std::nullopt;
}

uint64_t metadataId(const View& view) {
  return findNumber(view, kMetadataIdKey).value_or(0);
}

std::vector<PrepareOp> promises(const View& view) {
  return view.collect(kPromisesPrefix, [](auto, auto value) {
    return std::get<PrepareOp>(decodeCommand(value).op);
  });
}

std::vector<Decision> decisions(const View& view) {
  return view.collect(kDecisionsPrefix,
                      [&](auto key, auto) { return *decision(view, transactionOfKey(key)); });
}

std::optional<Decision> decision(const View& view, TransactionId transaction) {
  auto bytes = view.get(decisionKey(transaction));
  if (!bytes) return std::nullopt;
  Decision decision{.transaction = transaction, .others = {}};
  Reader reader(*bytes);
  for (size_t i = 0; i < bytes->size() / sizeof(uint16_t); ++i)
    decision.others.push_back(reader.get<uint16_t>());
  KJ_REQUIRE(reader.finished(), "corrupt outcome record of a cross-MDT transaction", transaction);
  return decision;
}

InodeId nextInode(const View& view) {
  return {number(view, kNextInodeKey)};
}

Time lastCommandTime(const View& view) {
  auto bytes = view.get(kClockKey);
  KJ_REQUIRE(bytes.has_value(), "the clock record is missing from the metadata store");
  return decodeTime(*bytes);
}

uint64_t appliedCount(const View& view) {
  return number(view, kAppliedKey);
}

LogPrefix prefixOf(const View& view) {
  auto position = view.get(kPositionKey), members = view.get(kMembersKey);
  if (!position || decodePosition(*position).index == 0) return {};
  KJ_REQUIRE(members.has_value() && members->size() > sizeof(uint64_t),
             "the replica list is missing from the metadata store");
  return {.last = decodePosition(*position),
          .members = decodeMembers(members->substr(sizeof(uint64_t))),
          .membersIndex = decodeNumber(kMembersKey, members->substr(0, sizeof(uint64_t)))};
}

uint16_t mdtIndex(const View& view) {
  return static_cast<uint16_t>(number(view, kMdtIndexKey));
}

std::string fsname(const View& view) {
  auto name = view.get(kFsnameKey);
  KJ_REQUIRE(name.has_value(), "the file system name is missing from the metadata store");
  return std::string(*name);
}

uint64_t grantEra(const View& view) {
  if (const auto stored = findNumber(view, kGrantEraKey)) return *stored;
  return featureLevels(view).level >= kLevelOwnedSnapshots ? 1 : 0;
}

FeatureLevels featureLevels(const View& view) {
  const auto version =
      std::max<uint64_t>(findNumber(view, kFormatVersionKey).value_or(0), kFormatVersion);
  return {.floor = static_cast<FeatureLevel>(version - kFormatVersion),
          .level = static_cast<FeatureLevel>(findNumber(view, kFeatureLevelKey).value_or(0))};
}

}  // namespace trainfs::mds
