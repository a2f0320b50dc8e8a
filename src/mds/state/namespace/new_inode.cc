#include "mds/state/namespace/new_inode.h"

#include <linux/fs.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/privileges.h"
#include "striping/layout_record.h"
#include "trainfs/protocol/absent_xattrs.h"

namespace trainfs::mds {
namespace {

// Linux inode_init_owner(): in a set-group-ID directory the group is the directory's and a
// directory inherits the bit; a file loses it for a caller who is neither in that group nor
// privileged.
void setOwner(Attributes& attributes, const Attributes& parent, const Identity& identity) {
  attributes.uid = identity.uid;
  attributes.gid = identity.gid;
  if (!(parent.mode & S_ISGID)) return;
  attributes.gid = parent.gid;
  bool executable = (attributes.mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP);
  if (S_ISDIR(attributes.mode))
    attributes.mode |= S_ISGID;
  else if (executable && !maySetGroupId(identity, parent.gid))
    attributes.mode &= ~uint32_t{S_ISGID};
}

// As ext4: what concerns files of all kinds goes on to what is made in a directory.
uint32_t inheritedFlags(uint32_t ofParent, uint32_t mode) {
  uint32_t inherited = FS_NODUMP_FL | FS_NOATIME_FL | kUncharged;
  if (S_ISREG(mode) || S_ISDIR(mode)) inherited |= FS_SYNC_FL;
  if (S_ISDIR(mode)) inherited |= FS_DIRSYNC_FL | FS_PROJINHERIT_FL;
  return ofParent & inherited;
}

InodeRecord recordFor(const CreateOp& op, const Command& command, const InodeRecord& parent) {
  InodeRecord record;
  auto& attributes = record.attributes;
  attributes.inode = op.newInode;
  attributes.mode = op.mode & (S_IFMT | 07777);
  attributes.links = 1;
  attributes.absentXattrs = kNoXattrs;
  attributes.flags = inheritedFlags(parent.attributes.flags, op.mode);
  attributes.atime = attributes.mtime = attributes.ctime = attributes.btime = command.now;
  setOwner(attributes, parent.attributes, command.identity);
  if (parent.attributes.flags & FS_PROJINHERIT_FL) attributes.project = parent.attributes.project;
  if (!op.layout.components.empty() && (S_ISREG(op.mode) || S_ISDIR(op.mode)))
    record.layout = striping::encodeLayout(op.layout);
  if (S_ISCHR(op.mode) || S_ISBLK(op.mode)) attributes.device = op.device;
  if (S_ISLNK(op.mode)) {
    attributes.mode = S_IFLNK | 0777;
    attributes.sizeBytes = op.target.size();
    record.target = op.target;
  }
  if (record.isDirectory()) {
    attributes.links = 2;
    attributes.sizeBytes = attributes.usedBytes = kDirectoryBytes;
    record.hashSeed =
        XXH3_64bits_withSeed(&op.newInode.value, sizeof op.newInode.value, parent.hashSeed);
    // Root's default reaches everybody without one, so it is not copied: as Lustre.
    if (record.layout.empty() && op.parent != kRootInode) record.layout = parent.layout;
  }
  return record;
}

// A number in use would be a bug of the leader: refuse rather than merge two files.
Status checkNumber(const View& view, InodeId chosen) {
  if (chosen == kNoInode || findInode(view, chosen)) return Errno(EIO);
  return Done{};
}

}  // namespace

Result<InodeRecord> newInode(const CreateOp& op, const Command& command, const View& view,
                             const InodeRecord& parent) {
  if (auto good = checkNumber(view, op.newInode); !good) return good.error();
  auto record = recordFor(op, command, parent);
  keepUnchargedOnlyForRoot(view, record.attributes);
  if (auto allowed = mayCharge(view, command, nullptr, &record.attributes); !allowed)
    return allowed.error();
  return record;
}

// An administrator's snapshot that is being deleted is open to the owners of its directories.
void keepUnchargedOnlyForRoot(const View& view, Attributes& made) {
  if ((made.flags & kUncharged) != 0 && made.uid != 0 &&
      featureLevels(view).level >= kLevelOwnedSnapshots)
    made.flags &= ~uint32_t{kUncharged};
}

void putMadeInode(Txn& txn, const InodeRecord& record, const Xattrs& xattrs, Time now) {
  InodeId inode = record.attributes.inode;
  putInode(txn, record);
  for (auto& [name, value] : xattrs) txn.put(xattrKey(inode, name), value);
  charge(txn, nullptr, &record.attributes, now);
  useNumber(txn, inode);
}

void putNewInode(const CreateOp& op, const Command& command, Txn& txn, const InodeRecord& parent,
                 InodeRecord record) {
  auto xattrs = inheritAcls(txn, parent, op.umask, record);
  putMadeInode(txn, record, xattrs, command.now);
  if (S_ISREG(op.mode) && op.writing && command.session.value != 0)
    relate(txn, Relation::kWriter, command.session, op.newInode);
}

void linkNewInode(const CreateOp& op, const Command& command, Txn& txn, InodeRecord& parent,
                  const std::string& key, InodeRecord record) {
  touchDirectory(txn, parent, command.now);
  txn.put(key, encodeEntry(entryFor(record)));
  addName(txn, record, placeOfEntry(key));
  putNewInode(op, command, txn, parent, std::move(record));
  putInode(txn, parent);
}

}  // namespace trainfs::mds
