#include "mds/state/namespace/trash/removed_names.h"

#include <dirent.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/former_stripes.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {
namespace {

struct Closing {
  RemovedNameId id;
  RemovedName record;
};

std::optional<Closing> findClosing(const View& view, InodeId directory) {
  const auto prefix = removedNamesPrefix(directory, "");
  std::optional<Closing> found;
  view.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
    auto id = parseRemovedNameKey(key);
    auto record = decodeRemovedName(value);
    if (id && record) found = Closing{*std::move(id), *std::move(record)};
    return false;
  });
  return found;
}

// Stores or erases the record with its index, and updates the usage.
void replaceRemovedName(Txn& txn, const RemovedNameId& id, const RemovedName* before,
                        const RemovedName* after) {
  const uint32_t uid = (after != nullptr ? after : before)->remover.uid;
  const auto old = before != nullptr ? usageOfRemovedName(id, *before) : TrashUsage{};
  const auto now = after != nullptr ? usageOfRemovedName(id, *after) : TrashUsage{};
  countTrashUsage(txn, uid, static_cast<int64_t>(now.entries - old.entries),
                  static_cast<int64_t>(now.bytes - old.bytes));
  if (after == nullptr) {
    txn.erase(removedNameKey(id));
    txn.erase(removalAgeKey(uid, id));
    return;
  }
  txn.put(removedNameKey(id), encodeRemovedName(*after));
  if (before == nullptr) txn.put(removalAgeKey(uid, id), {});
}

// One command can remove a name more than once, and a clock can repeat a time.
void addRemovedName(Txn& txn, RemovalPart& part) {
  while (txn.get(removedNameKey(part.id))) ++part.id.timeNs;
  replaceRemovedName(txn, part.id, nullptr, &part.name);
}

RemovalNotes liveNotesOf(const View& view, InodeId directory) {
  return decodeRemovalNotes(view.get(removalNotesKey(directory)).value_or(""))
      .value_or(RemovalNotes{});
}

// False: the removal has a note already.
bool addNote(RemovalNotes& notes, uint64_t removal, const InodeRecord& directory) {
  if (std::ranges::find(notes, removal, &RemovalNote::removal) != notes.end()) return false;
  if (notes.size() == kRemovalNotesMax) notes.erase(notes.begin());
  notes.push_back({.removal = removal, .mtime = directory.attributes.mtime});
  return true;
}

// False: the removal has no note.
bool countMissed(RemovalNotes& notes, uint64_t removal) {
  const auto note = std::ranges::find(notes, removal, &RemovalNote::removal);
  if (note != notes.end()) ++note->missed;
  return note != notes.end();
}

void notePurge(Txn& txn, InodeId directory, uint64_t removal) {
  if (auto notes = liveNotesOf(txn, directory); countMissed(notes, removal))
    return txn.put(removalNotesKey(directory), encodeRemovalNotes(notes));
  auto closing = findClosing(txn, directory);
  if (closing && countMissed(closing->record.notes, removal))
    txn.put(removedNameKey(closing->id), encodeRemovedName(closing->record));
}

void addPermissions(const View& view, const Attributes& directory, RemovedName& name) {
  name.directoryMode = directory.mode;
  name.directoryUid = directory.uid;
  name.directoryGid = directory.gid;
  name.inheritedProject = inheritedProject(directory);
  if ((directory.acls & kHasAccessAcl) == 0) return;
  const auto acl = view.get(xattrKey(directory.inode, kAccessAclXattr));
  if (acl && acl->size() <= kKeptAclBytesMax)
    name.directoryAcl = *acl;
  else
    name.directoryMode &= ~uint32_t{S_IRWXG | S_IRWXO};
}

void keepName(Txn& txn, RemovalPart& part) {
  const auto directory = findInode(txn, part.id.directory);
  if (!directory) return;
  auto notes = liveNotesOf(txn, part.id.directory);
  const bool isNew = addNote(notes, part.name.removal, *directory);
  if (!part.isKept) countMissed(notes, part.name.removal);
  if (isNew || !part.isKept) txn.put(removalNotesKey(part.id.directory), encodeRemovalNotes(notes));
  if (!part.isKept) return;
  addPermissions(txn, directory->attributes, part.name);
  addRemovedName(txn, part);
}

void closeDirectory(Txn& txn, const RemovalPart& part) {
  const auto directory = findInode(txn, part.name.inode);
  if (!directory) return;
  RemovedName closing{.kind = RemovedName::kClosing,
                      .removal = part.name.removal,
                      .remover = part.name.remover,
                      .notes = liveNotesOf(txn, part.name.inode)};
  addNote(closing.notes, part.name.removal, *directory);
  txn.erase(removalNotesKey(part.name.inode));
  replaceRemovedName(txn, {part.name.inode, "", part.id.timeNs}, nullptr, &closing);
}

void addReference(Txn& txn, const RemovalPart& part, bool dropsOrigin) {
  const InodeId inode = part.name.inode;
  const auto before = findKept(txn, inode);
  KeptInode kept = before.value_or(KeptInode{});
  ++kept.references;
  kept.lastRemoval = part.name.removal;
  kept.holder = part.name.remover.uid;
  kept.dropsOrigin = dropsOrigin;
  if (part.name.type == DT_DIR)
    if (const auto directory = findInode(txn, inode)) kept.stripes = directory->stripes;
  replaceKept(txn, inode, before ? &*before : nullptr, &kept);
}

void dropReference(Txn& txn, InodeId inode, bool destroys) {
  const auto before = findKept(txn, inode);
  if (!before) return;
  if (before->references > 1 && !(destroys && before->hasContent())) {
    KeptInode after = *before;
    --after.references;
    return releaseKept(txn, inode, *before, &after);
  }
  releaseKept(txn, inode, *before, nullptr);
  eraseFormerMdtsIfGone(txn, inode);
  if (const auto closing = findClosing(txn, inode))
    replaceRemovedName(txn, closing->id, &closing->record, nullptr);
}

// A birth time in the future says nothing about the age.
bool isTooNew(const Attributes& inode, const Trashing& trashing) {
  const uint64_t born = trashTimeOf(inode.btime), now = trashTimeOf(trashing.time);
  return born <= now && now - born < uint64_t{trashing.minAgeSeconds} * kNanosecondsPerSecond;
}

void keepParts(Txn& txn, RemovalPart& part, RemovalRoles roles, bool dropsOrigin) {
  if (roles.hasName) keepName(txn, part);
  if (!part.isKept) return;
  if (roles.hasEntries) closeDirectory(txn, part);
  if (!roles.hasInode) return;
  addReference(txn, part, dropsOrigin);
  if (roles.hasName) return;
  part.name.kind = RemovedName::kReference;
  addRemovedName(txn, part);
}

}  // namespace

std::optional<RemovedName> findRemovedName(const View& view, const RemovedNameId& id) {
  const auto bytes = view.get(removedNameKey(id));
  return bytes ? decodeRemovedName(*bytes) : std::nullopt;
}

bool hasRemovedNames(const View& view, InodeId directory) {
  const auto prefix = removedNamesPrefix(directory);
  bool found = false;
  view.scan(prefix, prefix, [&](std::string_view /*key*/, std::string_view value) {
    const auto name = decodeRemovedName(value);
    found = name && name->isEntry();
    return !found;
  });
  return found;
}

std::optional<RemovalNotes> removalNotesOf(const View& view, InodeId directory) {
  if (const auto bytes = view.get(removalNotesKey(directory))) return decodeRemovalNotes(*bytes);
  auto closing = findClosing(view, directory);
  return closing ? std::optional(std::move(closing->record.notes)) : std::nullopt;
}

TrashUsage usageOfRemovedName(const RemovedNameId& id, const RemovedName& name) {
  constexpr uint64_t kKeysAndFixedBytes = 160;
  return {.entries = name.kind == RemovedName::kName ? 1U : 0U,
          .bytes = kKeysAndFixedBytes + (2 * id.name.size()) + name.node.size() +
                   name.directoryAcl.size()};
}

std::optional<RemovalPart> planKeeping(const Command& command, InodeId directory,
                                       const std::string& name, const Attributes& victim,
                                       bool isNeeded) {
  const auto& trashing = command.trashing;
  if (trashing.removals.empty() || trashing.removals.front() == 0 ||
      (victim.flags & (kSealed | kUncharged)) != 0)
    return std::nullopt;
  const bool isKept = isNeeded || !isTooNew(victim, trashing);
  // The name stays, so nothing is missing from the directory.
  if (!isKept && isOneOf<RenameOp, ImportOp>(command.op)) return std::nullopt;
  return RemovalPart{.id = {directory, name, trashTimeOf(trashing.time)},
                     .name = {.removal = trashing.removals.front(),
                              .remover = {command.identity.uid, trashing.keyId},
                              .node = trashing.node,
                              .inode = victim.inode,
                              .type = static_cast<uint8_t>(IFTODT(victim.mode)),
                              .owner = victim.uid,
                              .sizeBytes = S_ISREG(victim.mode) ? victim.sizeBytes : 0},
                     .isKept = isKept};
}

void keepRemoval(Txn& txn, RemovalPart part, RemovalRoles roles) {
  keepParts(txn, part, roles, false);
}

void keepRemovedName(Txn& txn, const Command& command, InodeId directory, const std::string& name,
                     const InodeRecord& victim) {
  if (command.trashing.removals.empty()) return;
  const bool isNeeded = victim.isDirectory() && hasRemovedNames(txn, victim.attributes.inode);
  auto part = planKeeping(command, directory, name, victim.attributes, isNeeded);
  if (part)
    keepParts(txn, *part, {true, true, victim.isDirectory()},
              isOneOf<ImportOp, RemoveImportedOp>(command.op));
}

void eraseRemovedName(Txn& txn, const RemovedNameId& id, Leaving why) {
  const auto name = findRemovedName(txn, id);
  if (!name) return;
  replaceRemovedName(txn, id, &*name, nullptr);
  if (why != Leaving::kRestored && name->kind == RemovedName::kName)
    notePurge(txn, id.directory, name->removal);
  if (name->kind != RemovedName::kClosing && name->inode.birthMdt() == mdtIndex(txn))
    dropReference(txn, name->inode, why == Leaving::kDestroyed);
}

void markRestored(Txn& txn, const RemovedNameId& id) {
  const auto before = findRemovedName(txn, id);
  if (!before || before->kind != RemovedName::kName || before->type != DT_DIR) return;
  RemovedName after = *before;
  after.kind = RemovedName::kRestored;
  replaceRemovedName(txn, id, &*before, &after);
}

}  // namespace trainfs::mds
