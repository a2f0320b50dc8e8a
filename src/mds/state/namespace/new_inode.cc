#include "mds/state/namespace/new_inode.h"

#include <sys/stat.h>
#include <xxhash.h>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/privileges.h"
#include "protocol/new_attributes.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

InodeRecord recordFor(const CreateOp& op, const Command& command, const InodeRecord& parent) {
  const InodeRequest request{.inode = op.newInode,
                             .mode = op.mode,
                             .uid = command.identity.uid,
                             .gid = command.identity.gid,
                             .maySetGroupId = maySetGroupId(command.identity, parent.attributes.gid),
                             .device = op.device,
                             .targetBytes = op.target.size(),
                             .time = command.now};
  InodeRecord record;
  record.attributes = newInodeAttributes(request, parent.attributes);
  if (!op.layout.components.empty() && (S_ISREG(op.mode) || S_ISDIR(op.mode)))
    record.layout = striping::encodeLayout(op.layout);
  if (S_ISLNK(op.mode)) record.target = op.target;
  if (record.isDirectory()) {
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
