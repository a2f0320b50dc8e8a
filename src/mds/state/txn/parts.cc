#include "mds/state/txn/parts.h"

#include <dirent.h>
#include <kj/debug.h>

#include <algorithm>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/namespace/recount.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "mds/state/namespace/trash/revival.h"
#include "mds/state/txn/stripes_part.h"

namespace trainfs::mds {
namespace {

NamePlace placeOf(const std::pair<InodeId, uint64_t>& name) {
  return {name.first, EntryPlace::fromCookie(name.second)};
}

bool isDirectory(uint8_t type) {
  return type == DT_DIR;
}

// ---- entries ----

void requireName(std::string_view name) {
  KJ_REQUIRE(name.size() <= kNameBytesMax, "a name is too long", name.size());
}

bool isAsPlanned(const EntryPart& part, const View& view) {
  auto directory = findInode(view, part.directory);
  if (!directory || !directory->isDirectory()) return false;
  if (!hasNames(view, *directory, nameHash(directory->hashSeed, part.name))) return false;
  if (part.after != kNoInode && directory->attributes.links == 0) return false;
  auto entry = findEntry(view, *directory, part.name);
  if ((entry ? entry->record.inode : kNoInode) != part.before) return false;
  if (entry) return placeOfEntry(entry->key).place.cookie() == part.place;
  auto free = freeEntryKey(view, *directory, part.name);
  return free && placeOfEntry(*free).place.cookie() == part.place;
}

// A directory counts the ".." of those in it.
void change(const EntryPart& part, Txn& txn, Time now) {
  auto directory = findInode(txn, part.directory);
  KJ_REQUIRE(directory.has_value(), "a directory in a prepared transaction is missing",
             part.directory.value);
  auto place = EntryPlace::fromCookie(part.place);
  if (part.before != kNoInode) {
    auto entry = entryAt(txn, {part.directory, place});
    KJ_REQUIRE(entry.has_value(), "a directory entry in a prepared transaction is missing",
               part.directory.value);
    directory->attributes.links -= isDirectory(entry->record.type);
  }
  auto key = entryKey(part.directory, place, part.name);
  if (part.after == kNoInode) {
    txn.erase(key);
  } else {
    EntryRecord entry{.inode = part.after, .mdt = part.after.birthMdt(), .type = part.type};
    txn.put(key, encodeEntry(entry));
    directory->attributes.links += isDirectory(part.type);
  }
  touchDirectory(txn, *directory, now);
  putInode(txn, *directory);
}

// ---- inodes ----

bool isAsPlanned(const InodePart& part, const View& view) {
  auto record = findInode(view, part.inode);
  if (!record || part.isMissed()) return !record && part.isMissed();
  bool loses = part.lost.first != kNoInode, gains = part.gained.first != kNoInode;
  if (loses && !hasName(view, *record, placeOf(part.lost))) return false;
  bool removed = record->attributes.links == 0 && !record->linkable;
  // What nobody holds has lost its name (mend_plan.h).
  if (!loses && removed && !sessionsOf(view, Relation::kOrphan, part.inode).empty()) return false;
  return gains || !record->isDirectory() || isEmpty(view, part.inode);
}

void change(const InodePart& part, const Holders& holders, Txn& txn, Time now) {
  if (part.isMissed()) return missNumber(txn, part.inode);
  auto record = findInode(txn, part.inode);
  KJ_REQUIRE(record.has_value(), "an inode in a prepared transaction is missing", part.inode.value);
  auto lost = placeOf(part.lost), gained = placeOf(part.gained);
  if (part.gained.first == kNoInode) {
    dropName(txn, *record, lost);
    dropLink(txn, *std::move(record), holders, now);
    return;
  }
  if (part.lost.first != kNoInode) {
    moveName(txn, *record, lost, gained);
  } else {
    if (record->attributes.links == 0) unrelateAll(txn, Relation::kOrphan, part.inode);
    record->linkable = false;
    addName(txn, *record, gained);
    record->attributes.links =
        record->isDirectory() ? countLinks(txn, *record) : record->attributes.links + 1;
  }
  touch(txn, record->attributes, now);
  putInode(txn, *record);
}

// ---- the trash ----

RemovalRoles rolesIn(const Parts& parts, const RemovalPart& removal) {
  const InodeId inode = removal.name.inode;
  const auto hasName = [&](const EntryPart& part) {
    return part.directory == removal.id.directory && part.name == removal.id.name;
  };
  const auto hasStripe = [&](const StripesPart& part) { return part.directory.inode == inode; };
  const bool hasInode = std::ranges::count(parts.inodes, inode, &InodePart::inode) != 0;
  return {.hasName = std::ranges::any_of(parts.entries, hasName),
          .hasInode = hasInode,
          .hasEntries = isDirectory(removal.name.type) &&
                        (hasInode || std::ranges::any_of(parts.stripes, hasStripe))};
}

}  // namespace

std::set<InodeId> inodesIn(const Parts& parts) {
  std::set<InodeId> inodes;
  for (auto& entry : parts.entries) inodes.insert(entry.directory);
  for (auto& inode : parts.inodes) inodes.insert(inode.inode);
  for (auto& made : parts.newInodes) inodes.insert(made.inode);
  for (auto& part : parts.stripes) inodes.insert(part.directory.inode);
  inodes.insert(parts.copies.begin(), parts.copies.end());
  for (const auto& revival : parts.revivals) inodes.insert({revival.source, revival.inode});
  if (parts.movesDirectories) inodes.insert(kMovesOfDirectories);
  return inodes;
}

void requireWellFormed(const NewInodePart& part) {
  decodeInode(part.inode, part.record);
  for (auto& [name, value] : part.xattrs)
    KJ_REQUIRE(name.size() <= kXattrNameBytesMax, "an extended attribute name is too long",
               name.size());
}

void requireWellFormed(const Parts& parts) {
  for (auto& entry : parts.entries) requireName(entry.name);
  for (auto& made : parts.newInodes) requireWellFormed(made);
  for (auto& part : parts.stripes) {
    if (!part.directory.record.empty()) requireWellFormed(part.directory);
    for (auto& [key, entry] : part.entries) {
      requireName(parseEntryKey(key).name);
      KJ_REQUIRE(placeOfEntry(key).parent == part.directory.inode,
                 "the entry belongs to another directory");
      decodeEntry(entry);
    }
  }
}

Status checkParts(const Parts& parts, const Command& command, const View& view) {
  for (auto& entry : parts.entries)
    if (!isAsPlanned(entry, view)) return Errno(kPlanAnew);
  for (auto& inode : parts.inodes)
    if (!isAsPlanned(inode, view)) return Errno(kPlanAnew);
  for (auto& part : parts.stripes)
    if (!isAsPlanned(part, view)) return Errno(kPlanAnew);
  for (auto directory : parts.copies)
    if (!findInode(view, directory)) return Errno(kPlanAnew);
  for (auto& made : parts.newInodes) {
    if (findInode(view, made.inode)) return Errno(kPlanAnew);
    auto record = decodeInode(made.inode, made.record);
    if (auto may = mayCharge(view, command, nullptr, &record.attributes); !may) return may;
  }
  for (const auto& revival : parts.revivals) {
    const auto good = checkRevival(view, revival, command.now);
    if (!good) return good.error() == Errno(ESTALE) ? Errno(kPlanAnew) : good.error();
  }
  return Done{};
}

void carryOut(const Parts& parts, const Holders& holders, Txn& txn, Time now) {
  for (const auto& removal : parts.removals) keepRemoval(txn, removal, rolesIn(parts, removal));
  for (const auto& revival : parts.revivals) revive(txn, revival, now);
  for (const auto& id : parts.restored) eraseRemovedName(txn, id, Leaving::kRestored);
  for (auto& made : parts.newInodes)
    putMadeInode(txn, decodeInode(made.inode, made.record), made.xattrs, now);
  for (auto& entry : parts.entries) change(entry, txn, now);
  for (auto& part : parts.stripes) change(part, txn);
  for (auto& inode : parts.inodes) change(inode, holders, txn, now);
}

}  // namespace trainfs::mds
