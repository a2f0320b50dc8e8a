// rename(2), renameat2(2) with RENAME_NOREPLACE, RENAME_EXCHANGE and RENAME_WHITEOUT. POSIX.1-2017
// rename(); where it leaves a choice, Linux do_renameat2() and vfs_rename().
#include <kj/debug.h>
#include <sys/stat.h>

#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

// No tree that came about by commands has a cycle; a longer way up than this is a damaged store.
constexpr uint32_t kAncestorsMax = 1u << 24;

// All that a rename reads, before it changes anything.
struct Rename {
  InodeRecord from;  // the directories; `to` is unused when there is only one
  InodeRecord to;
  bool oneDirectory = false;
  Entry source;
  std::optional<Entry> target;
  InodeRecord moved;
  std::optional<InodeRecord> replaced;
  std::string newKey;
  std::optional<InodeRecord> whiteout;

  InodeRecord& toDirectory() { return oneDirectory ? from : to; }
};

// Whether `directory` is `ancestor` or below it.
bool isWithin(const View& view, InodeRecord directory, InodeId ancestor) {
  for (uint32_t depth = 0; depth < kAncestorsMax; depth++) {
    if (directory.attributes.inode == ancestor) return true;
    if (directory.attributes.inode == kRootInode) return false;
    auto parent = findInode(view, directory.parent);
    KJ_REQUIRE(parent.has_value(), "the parent of a directory is missing",
               directory.attributes.inode.value);
    directory = *std::move(parent);
  }
  KJ_FAIL_REQUIRE("directories form a cycle", ancestor.value);
}

Status loadDirectories(const RenameOp& op, const View& view, Rename& rename) {
  auto from = loadLinkedDirectory(view, op.parent, op.name);
  if (!from) return from.error();
  rename.from = *std::move(from);
  rename.oneDirectory = op.parent == op.newParent;
  if (rename.oneDirectory) {
    bool here = hasNames(view, rename.from, nameHash(rename.from.hashSeed, op.newName));
    return here ? Status(Done{}) : Errno(kNameIsElsewhere);
  }
  auto to = loadLinkedDirectory(view, op.newParent, op.newName);
  if (!to) return to.error();
  rename.to = *std::move(to);
  return Done{};
}

Status loadEntries(const RenameOp& op, const View& view, Rename& rename) {
  auto source = findEntry(view, rename.from, op.name);
  if (!source) return Errno(ENOENT);
  rename.source = *std::move(source);
  rename.target = findEntry(view, rename.toDirectory(), op.newName);
  if (op.noReplace && rename.target) return Errno(EEXIST);
  if (op.exchange && !rename.target) return Errno(ENOENT);
  auto moved = loadInode(view, rename.source.record.inode);
  if (!moved) return moved.error();
  rename.moved = *std::move(moved);
  if (rename.target) {
    auto replaced = loadInode(view, rename.target->record.inode);
    if (!replaced) return replaced.error();
    rename.replaced = *std::move(replaced);
    rename.newKey = rename.target->key;
    return Done{};
  }
  auto key = freeEntryKey(view, rename.toDirectory(), op.newName);
  if (!key) return key.error();
  rename.newKey = *std::move(key);
  return Done{};
}

bool sameInode(const Rename& rename) {
  return rename.target && rename.target->record.inode == rename.source.record.inode;
}

// EINVAL: a directory would end up below itself.
Status checkCycles(const RenameOp& op, const View& view, Rename& rename) {
  if (rename.oneDirectory) return Done{};
  if (rename.moved.isDirectory() && isWithin(view, rename.to, rename.moved.attributes.inode))
    return Errno(EINVAL);
  if (op.exchange && rename.replaced->isDirectory() &&
      isWithin(view, rename.from, rename.replaced->attributes.inode))
    return Errno(EINVAL);
  return Done{};
}

Status checkProtection(Rename& rename) {
  if (auto allowed = mayTake(rename.moved, rename.from); !allowed) return allowed;
  if (rename.replaced) return mayTake(*rename.replaced, rename.toDirectory());
  return mayAddTo(rename.toDirectory());
}

// The directory may have got its first snapshot since the leader checked this.
Status checkSnapshotsStay(const RenameOp& op, const Identity& caller, const View& view,
                          Rename& rename) {
  auto allowed = mayRenameEntry(rename.from, op.name);
  if (allowed) allowed = mayRenameEntry(rename.toDirectory(), op.newName);
  if (allowed) allowed = mayMoveUncharged(rename.moved, caller);
  if (allowed && rename.replaced) allowed = mayMoveUncharged(*rename.replaced, caller);
  return allowed || featureLevels(view).level < kLevelOwnedSnapshots ? Status(Done{}) : allowed;
}

Status checkProjects(const RenameOp& op, Rename& rename) {
  if (rename.oneDirectory) return Done{};
  if (auto may = mayEnter(rename.to.attributes, rename.moved.attributes); !may) return may;
  if (op.exchange) return mayEnter(rename.from.attributes, rename.replaced->attributes);
  return Done{};
}

Status checkReplaced(const View& view, const Rename& rename) {
  if (!rename.replaced) return Done{};
  const auto& replaced = *rename.replaced;
  if (rename.moved.isDirectory() && !replaced.isDirectory()) return Errno(ENOTDIR);
  if (!rename.moved.isDirectory() && replaced.isDirectory()) return Errno(EISDIR);
  if (replaced.isDirectory() && !isEmpty(view, replaced.attributes.inode)) return Errno(ENOTEMPTY);
  return Done{};
}

// Linux vfs_whiteout()
CreateOp whiteoutOf(const RenameOp& op) {
  return {.parent = op.parent, .name = op.name, .mode = S_IFCHR, .newInode = op.newInode};
}

// Moves a directory's link of its ".." from one directory to the other.
Status checkLinks(const RenameOp& op, Rename& rename) {
  if (rename.oneDirectory) return Done{};
  bool leaves = rename.moved.isDirectory();
  bool comes = rename.replaced && rename.replaced->isDirectory();
  if (leaves && !comes && rename.to.attributes.links >= kLinksMax) return Errno(EMLINK);
  if (op.exchange && comes && !leaves && rename.from.attributes.links >= kLinksMax)
    return Errno(EMLINK);
  return Done{};
}

// The ".." of a directory that moves is a link of its parent.
void moveParentLink(InodeRecord& from, InodeRecord& to) {
  from.attributes.links--;
  to.attributes.links++;
}

void putDirectories(Txn& txn, Rename& rename, Time now) {
  touchDirectory(txn, rename.from, now);
  touchDirectory(txn, rename.toDirectory(), now);
  putInode(txn, rename.from);
  if (!rename.oneDirectory) putInode(txn, rename.to);
}

void exchange(Txn& txn, Rename& rename, Time now) {
  auto& other = *rename.replaced;
  if (!rename.oneDirectory) {
    if (rename.moved.isDirectory()) moveParentLink(rename.from, rename.to);
    if (other.isDirectory()) moveParentLink(rename.to, rename.from);
  }
  touch(txn, rename.moved.attributes, now);
  touch(txn, other.attributes, now);
  txn.put(rename.source.key, encodeEntry(rename.target->record));
  txn.put(rename.target->key, encodeEntry(rename.source.record));
  moveName(txn, rename.moved, placeOfEntry(rename.source.key), placeOfEntry(rename.target->key));
  moveName(txn, other, placeOfEntry(rename.target->key), placeOfEntry(rename.source.key));
  putInode(txn, rename.moved);
  putInode(txn, other);
  putDirectories(txn, rename, now);
}

void move(Txn& txn, Rename& rename, const Holders& holders, Time now) {
  if (rename.moved.isDirectory() && !rename.oneDirectory) moveParentLink(rename.from, rename.to);
  if (rename.replaced && rename.replaced->isDirectory()) rename.toDirectory().attributes.links--;
  touch(txn, rename.moved.attributes, now);
  txn.erase(rename.source.key);
  txn.put(rename.newKey, encodeEntry(rename.source.record));
  moveName(txn, rename.moved, placeOfEntry(rename.source.key), placeOfEntry(rename.newKey));
  putInode(txn, rename.moved);
  putDirectories(txn, rename, now);
  if (!rename.replaced) return;
  inheritOrigin(txn, *rename.replaced, rename.moved);
  dropName(txn, *rename.replaced, placeOfEntry(rename.newKey));
  dropLink(txn, *std::move(rename.replaced), holders, now);
}

// At the place that has just become free.
void leaveWhiteout(Txn& txn, const Command& command, const RenameOp& op, Rename& rename) {
  txn.put(rename.source.key, encodeEntry(entryFor(*rename.whiteout)));
  addName(txn, *rename.whiteout, placeOfEntry(rename.source.key));
  putNewInode(whiteoutOf(op), command, txn, rename.from, *std::move(rename.whiteout));
  logEntryChange(txn, command, ChangeType::kMknod, op, op.newInode);
}

}  // namespace

Result<Outcome> run(const RenameOp& op, const Command& command, Txn& txn) {
  if (op.exchange && (op.noReplace || op.whiteout)) return Errno(EINVAL);
  for (const auto* name : {&op.name, &op.newName})
    if (auto good = checkName(*name); !good) return good.error();
  Rename rename;
  if (auto loaded = loadDirectories(op, txn, rename); !loaded) return loaded.error();
  if (auto loaded = loadEntries(op, txn, rename); !loaded) return loaded.error();
  Outcome outcome{.inode = rename.moved.attributes.inode};
  // POSIX: two names of the same file: nothing happens, successfully.
  if (sameInode(rename)) return outcome;
  if (auto good = checkCycles(op, txn, rename); !good) return good.error();
  if (auto allowed = checkProtection(rename); !allowed) return allowed.error();
  if (auto allowed = checkSnapshotsStay(op, command.identity, txn, rename); !allowed)
    return allowed.error();
  if (auto good = checkProjects(op, rename); !good) return good.error();
  if (!op.exchange)
    if (auto good = checkReplaced(txn, rename); !good) return good.error();
  if (auto good = checkLinks(op, rename); !good) return good.error();

  if (op.whiteout) {
    auto whiteout = newInode(whiteoutOf(op), command, txn, rename.from);
    if (!whiteout) return whiteout.error();
    rename.whiteout = *std::move(whiteout);
  }

  const auto& other = rename.replaced;
  const bool lastLink =
      other && !op.exchange && (other->isDirectory() || other->attributes.links == 1);
  logRename(txn, command, op, outcome.inode, other ? other->attributes.inode : kNoInode, lastLink);
  if (other && !op.exchange) keepRemovedName(txn, command, op.newParent, op.newName, *other);
  if (op.exchange)
    exchange(txn, rename, command.now);
  else
    move(txn, rename, op.holders, command.now);
  if (op.whiteout) leaveWhiteout(txn, command, op, rename);
  return outcome;
}

}  // namespace trainfs::mds
