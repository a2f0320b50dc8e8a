// Makes an inode of any type and its first entry; or opens the regular file that is there already.
// mkdir(2), mknod(2), symlink(2), open(2) with O_CREAT; POSIX.1-2017 open(), mkdir(), symlink(). Or
// an inode without an entry: open(2) with O_TMPFILE.
#include <sys/stat.h>

#include "mds/state/accounting/changelog.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/buckets/unwritten.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

Status checkTarget(const std::string& target) {
  if (target.empty()) return Errno(ENOENT);
  if (target.size() > kSymlinkBytesMax) return Errno(ENAMETOOLONG);
  if (target.find('\0') != target.npos) return Errno(EINVAL);
  return Done{};
}

Status checkLayout(const CreateOp& op) {
  bool given = !op.layout.components.empty();
  if (op.layout.released || op.layout.isEncoded()) return Errno(EINVAL);
  if (given ? !striping::checkLayout(op.layout).empty() : S_ISREG(op.mode)) return Errno(EINVAL);
  return Done{};
}

Status checkType(const CreateOp& op) {
  switch (op.mode & S_IFMT) {
    case S_IFREG:
    case S_IFDIR:
      return checkLayout(op);
    case S_IFLNK:
      return checkTarget(op.target);
    case S_IFIFO:
    case S_IFSOCK:
    case S_IFCHR:
    case S_IFBLK:
      return Done{};
    default:
      return Errno(EINVAL);
  }
}

// The entry is there: O_CREAT without O_EXCL opens a regular file; nothing else is ever created
// over.
Result<Outcome> openExisting(const CreateOp& op, const Command& command, Txn& txn, InodeId inode) {
  if (op.exclusive || !S_ISREG(op.mode) || !onSameMdt(inode, op.newInode)) return Errno(EEXIST);
  auto existing = loadInode(txn, inode);
  if (!existing) return existing.error();
  if (existing->isDirectory()) return Errno(EISDIR);
  if (!existing->isRegular()) return Errno(EEXIST);
  if (op.writing && isSealEnforced(txn, existing->attributes)) return Errno(EROFS);
  if (op.writing && command.session.value != 0) {
    guardCleanObjects(txn, inode);
    relate(txn, Relation::kWriter, command.session, inode);
  }
  return Outcome{.inode = inode, .existed = true};
}

// An orphan of the session from the start: it goes with the last handle, unless it is linked
// before. The directory only says where it could be linked and what it inherits.
Result<Outcome> makeUnnamed(const CreateOp& op, const Command& command, Txn& txn) {
  if (!S_ISREG(op.mode) || command.session.value == 0) return Errno(EINVAL);
  if (auto good = checkType(op); !good) return good.error();
  auto parent = loadLinkedDirectory(txn, op.parent);
  if (!parent) return parent.error();
  if (auto allowed = mayAddTo(*parent); !allowed) return allowed.error();
  auto record = newInode(op, command, txn, *parent);
  if (!record) return record.error();

  record->attributes.links = 0;
  record->linkable = op.linkable;
  putNewInode(op, command, txn, *parent, *std::move(record));
  relate(txn, Relation::kOrphan, command.session, op.newInode);
  return Outcome{.inode = op.newInode, .value = kMadeUnnamed};
}

}  // namespace

Result<Outcome> run(const CreateOp& op, const Command& command, Txn& txn) {
  if (op.unnamed) return makeUnnamed(op, command, txn);
  if (auto good = checkName(op.name); !good) return good.error();
  if (auto good = checkType(op); !good) return good.error();
  auto parent = loadLinkedDirectory(txn, op.parent, op.name);
  if (!parent) return parent.error();
  if (auto entry = findEntry(txn, *parent, op.name))
    return openExisting(op, command, txn, entry->record.inode);
  if (auto allowed = mayAddTo(*parent); !allowed) return allowed.error();
  if (S_ISDIR(op.mode) && parent->attributes.links >= kLinksMax) return Errno(EMLINK);
  auto key = freeEntryKey(txn, *parent, op.name);
  if (!key) return key.error();
  auto record = newInode(op, command, txn, *parent);
  if (!record) return record.error();

  if (record->isDirectory()) parent->attributes.links++;
  linkNewInode(op, command, txn, *parent, *key, *std::move(record));
  logEntryChange(txn, command, creationType(op.mode), op, op.newInode);
  return Outcome{.inode = op.newInode};
}

}  // namespace trainfs::mds
