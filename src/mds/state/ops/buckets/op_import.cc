// Creates, replaces and removes the files that stand for the objects of a bucket.
#include <sys/stat.h>

#include <utility>

#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/buckets/imports.h"
#include "mds/state/namespace/buckets/key_index.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

// A new version of an object must not be open to more users than the old one was.
Xattrs takePermissions(const View& view, const InodeRecord& replaced, Attributes& attributes) {
  const auto& old = replaced.attributes;
  attributes.uid = old.uid;
  attributes.gid = old.gid;
  attributes.mode = S_IFREG | (old.mode & ACCESSPERMS);
  attributes.acls = old.acls;
  return aclsOf(view, replaced);
}

// Checks everything before its first change.
Status importFile(const ImportOp& op, const ImportedFile& file, const Command& command, Txn& txn) {
  auto parent = loadLinkedDirectory(txn, op.directory, file.name);
  if (!parent) return parent.error();
  const auto target = importTarget(txn, *parent, file.name, file.origin);
  const auto replaced = findInode(txn, file.replaced);
  if (target.inode != file.replaced ||
      target.state != (replaced ? ImportTarget::kOutdated : ImportTarget::kFree))
    return Errno(EAGAIN);
  if (auto allowed = mayAddTo(*parent); !allowed) return allowed;
  const auto key = replaced ? Result<std::string>(findEntry(txn, *parent, file.name)->key)
                            : freeEntryKey(txn, *parent, file.name);
  if (!key) return key.error();

  CreateOp create{.parent = op.directory,
                  .name = file.name,
                  .mode = S_IFREG | (op.mode & ACCESSPERMS),
                  .newInode = file.newInode,
                  .layout = op.layout};
  create.layout.released = file.origin.sizeBytes > 0;
  // A replacement needs no further inode. Its owners are set, and their quotas checked, below.
  const bool takesOver = replaced && hasSafeBuckets(txn);
  const Command asRoot{.session = command.session, .now = command.now};
  auto record = newInode(create, takesOver ? asRoot : command, txn, *parent);
  if (!record) return record.error();
  auto& attributes = record->attributes;
  attributes.sizeBytes = file.origin.sizeBytes;
  attributes.usedBytes = roundUpToAllocation(file.origin.sizeBytes);
  attributes.mtime = {.seconds = file.mtimeSeconds};
  attributes.atime = attributes.mtime;
  const auto acls = replaced ? takePermissions(txn, *replaced, attributes)
                             : inheritAcls(txn, *parent, 0, *record);
  if (takesOver) keepUnchargedOnlyForRoot(txn, attributes);
  const auto* before = replaced ? &replaced->attributes : nullptr;
  if (auto allowed = mayCharge(txn, command, before, &attributes); !allowed) return allowed;

  if (replaced) {
    const auto removed = run(UnlinkOp{op.directory, file.name, op.holders}, command, txn);
    if (!removed) return removed.error();
    parent = loadDirectory(txn, op.directory, file.name);
  }
  txn.put(*key, encodeEntry(entryFor(*record)));
  addName(txn, *record, placeOfEntry(*key));
  putMadeInode(txn, *record, acls, command.now);
  // A refresh brings back the name of an exported file that was removed or renamed.
  const bool exported = file.exported || isOwnExport(txn, file.origin, 0);
  putOrigin(txn, file.newInode, {.origin = file.origin, .exported = exported});
  touchDirectory(txn, *parent, command.now);
  putInode(txn, *parent);
  logEntryChange(txn, command, ChangeType::kCreate, create, file.newInode);
  return Done{};
}

}  // namespace

// Outcome::value is the errno of the first file that was passed over.
Result<Outcome> run(const ImportOp& op, const Command& command, Txn& txn) {
  const Command asOwner{.session = command.session,
                        .identity = {.uid = op.uid, .gid = op.gid},
                        .now = command.now,
                        .op = ImportOp{},
                        .trashing = command.trashing};
  Outcome outcome;
  for (const auto& file : op.files) {
    const int error = importFile(op, file, asOwner, txn).errnoOrZero();
    if (outcome.value == 0) outcome.value = static_cast<uint64_t>(error);
  }
  return outcome;
}

Result<Outcome> run(const RemoveImportedOp& op, const Command& command, Txn& txn) {
  const auto parent = loadDirectory(txn, op.unlink.parent, op.unlink.name);
  const auto entry = parent ? findEntry(txn, *parent, op.unlink.name) : std::nullopt;
  const auto file = entry ? findInode(txn, entry->record.inode) : std::nullopt;
  if (!file) return Errno(ESTALE);
  if (auto allowed = mayRemoveImported(txn, *file, op.origin, op.onlyReleased); !allowed)
    return allowed.error();
  if (hasSafeBuckets(txn))
    if (auto allowed = checkRemovalGuards(txn, *file, op); !allowed) return allowed.error();
  return run(op.unlink, command, txn);
}

}  // namespace trainfs::mds
