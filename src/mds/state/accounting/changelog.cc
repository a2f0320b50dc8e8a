#include "mds/state/accounting/changelog.h"

#include <kj/debug.h>
#include <sys/stat.h>

#include <algorithm>

#include "mds/state/accounting/unlogged_trees.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kChangeVersion = 1;
constexpr uint8_t kUsersVersion = 1;

void changeFields(auto& codec, auto& change) {
  codec(change.type, change.time, change.lastLink, change.hasOwner, change.uid, change.gid);
  codec(change.target, change.parent);
  codec.text(change.name, kNameBytesMax);
  codec(change.source, change.sourceParent);
  codec.text(change.sourceName, kNameBytesMax);
  codec.text(change.xattr, kXattrNameBytesMax);
}

void changelogUsersFields(auto& codec, auto& users) {
  codec.list(users, SIZE_MAX, [&](auto& user) {
    codec(user.id);
    codec.text(user.name, kChangelogNameBytesMax);
    codec(user.cleared, user.lastUse);
  });
}

// What of a session's command is told by no request of an application.
bool hasOwner(const Operation& op) {
  return !isOneOf<ReportOp, ReleaseOp, EndSessionOp>(op);
}

bool servesBackups(const View& view) {
  return featureLevels(view).level >= kLevelBackups;
}

// A directory on another MDT may be anywhere. An inode on another MDT only gains or loses a name
// in the directories of the record.
bool staysInUnloggedTree(const View& view, const ChangeRecord& change) {
  if (change.parent == kNoInode) return isInUnloggedTree(view, change.target);
  const auto lacksMark = [&](InodeId inode) {
    return view.get(inodeKey(inode)) && !hasUnchargedMark(view, inode);
  };
  const bool changesDirectory =
      change.sourceParent != kNoInode && change.sourceParent != change.parent;
  return isInUnloggedTree(view, change.parent) &&
         (!changesDirectory || isInUnloggedTree(view, change.sourceParent)) &&
         !lacksMark(change.target) && !lacksMark(change.source);
}

}  // namespace

std::string encodeChange(const ChangeRecord& change) {
  RecordEncoder encoder(kChangeVersion);
  changeFields(encoder, change);
  return encoder.take();
}

ChangeRecord decodeChange(uint64_t index, std::string_view bytes) {
  ChangeRecord change{.index = index};
  RecordDecoder decoder(bytes);
  const auto version = decoder.version();
  KJ_REQUIRE(version <= kChangeVersion,
             "the changelog record has a newer version than this program supports", index, version);
  changeFields(decoder, change);
  KJ_REQUIRE(version != 0 && decoder.finished(), "corrupt changelog record", index, bytes.size());
  return change;
}

ChangeType creationType(uint32_t mode) {
  switch (mode & S_IFMT) {
    case S_IFREG:
      return ChangeType::kCreate;
    case S_IFDIR:
      return ChangeType::kMkdir;
    case S_IFLNK:
      return ChangeType::kSymlink;
    default:
      return ChangeType::kMknod;
  }
}

void logChange(Txn& txn, const Command& command, ChangeRecord change) {
  if (!txn.get(kChangelogUsersKey)) return;
  if (servesBackups(txn) && staysInUnloggedTree(txn, change)) return;
  change.index = lastChange(txn) + 1;
  change.time = command.now;
  if ((change.hasOwner = hasOwner(command.op))) {
    change.uid = command.identity.uid;
    change.gid = command.identity.gid;
  }
  txn.put(changeKey(change.index), encodeChange(change));
  txn.put(kLastChangeKey, encodeNumber(change.index));
}

void logForBackups(Txn& txn, const Command& command, ChangeRecord change) {
  if (txn.get(kChangelogUsersKey) && servesBackups(txn)) logChange(txn, command, std::move(change));
}

void logRename(Txn& txn, const Command& command, const RenameOp& op, InodeId moved, InodeId other,
               bool lastLink) {
  // The plan of a cross-MDT exchange sets it, although no inode loses a link.
  if (op.exchange && lastLink && servesBackups(txn)) lastLink = false;
  logChange(txn, command,
            {.type = ChangeType::kRename,
             .lastLink = lastLink,
             .target = op.exchange ? kNoInode : other,
             .parent = op.newParent,
             .name = op.newName,
             .source = moved,
             .sourceParent = op.parent,
             .sourceName = op.name});
  if (!op.exchange) return;
  logChange(txn, command,
            {.type = ChangeType::kRename,
             .parent = op.parent,
             .name = op.name,
             .source = other,
             .sourceParent = op.newParent,
             .sourceName = op.newName});
}

std::vector<ChangeRecord> readChangelog(const View& view, uint64_t first, size_t most) {
  std::vector<ChangeRecord> changes;
  most = std::min(most, kChangesReadMax);
  view.scan(changeKey(first), kChangesPrefix, [&](std::string_view key, std::string_view bytes) {
    if (changes.size() == most) return false;
    changes.push_back(decodeChange(indexOfChangeKey(key), bytes));
    return true;
  });
  return changes;
}

uint64_t lastChange(const View& view) {
  return findNumber(view, kLastChangeKey).value_or(0);
}

void countRepair(Txn& txn) {
  if (servesBackups(txn))
    txn.put(kRepairsKey, encodeNumber(findNumber(txn, kRepairsKey).value_or(0) + 1));
}

// Each restore of a checkpoint sets kLeastGenerationKey from the clock.
std::string changelogHistory(const View& view) {
  const auto number = [&](std::string_view key) {
    return std::to_string(findNumber(view, key).value_or(0));
  };
  return number(kMetadataIdKey) + "/" + number(kLeastGenerationKey) + "/" + number(kRepairsKey);
}

WritersPage readWriters(const View& view, InodeId first) {
  WritersPage page;
  const auto prefix = allInodesPrefix(Relation::kWriter);
  // One seek for each file, however many sessions write it.
  for (size_t seen = 0;; ++seen) {
    const auto file = view.first(byInodePrefix(Relation::kWriter, first), prefix,
                                 [](auto key, auto) { return InodeId{relatingId(key)}; });
    if (!file) return page;
    if (seen == kWritersPerPage) {
      page.next = *file;
      return page;
    }
    if (!isInUnloggedTree(view, *file)) page.files.push_back(*file);
    first.value = file->value + 1;
  }
}

// Without users the key is not there, so that a change asks for one key only. The next id outlives
// them, under a key of its own.
ChangelogUsers changelogUsers(const View& view) {
  ChangelogUsers all;
  all.nextId = findNumber(view, kNextChangelogUserKey).value_or(all.nextId);
  auto bytes = view.get(kChangelogUsersKey);
  if (!bytes) return all;
  RecordDecoder decoder(*bytes);
  const auto version = decoder.version();
  KJ_REQUIRE(version <= kUsersVersion,
             "the list of changelog users has a newer version than this program supports", version);
  changelogUsersFields(decoder, all.users);
  KJ_REQUIRE(version != 0 && decoder.finished(), "corrupt list of changelog users", bytes->size());
  return all;
}

void putChangelogUsers(Txn& txn, const ChangelogUsers& all) {
  txn.put(kNextChangelogUserKey, encodeNumber(all.nextId));
  if (all.users.empty()) return txn.erase(kChangelogUsersKey);
  RecordEncoder encoder(kUsersVersion);
  changelogUsersFields(encoder, all.users);
  txn.put(kChangelogUsersKey, encoder.take());
}

uint64_t clearedByAll(const View& view, const ChangelogUsers& all) {
  uint64_t cleared = lastChange(view);
  for (auto& user : all.users) cleared = std::min(cleared, user.cleared);
  return cleared;
}

bool hasClearedChanges(const View& view) {
  auto oldest = readChangelog(view, 0, 1);
  return !oldest.empty() && oldest[0].index <= clearedByAll(view, changelogUsers(view));
}

}  // namespace trainfs::mds
