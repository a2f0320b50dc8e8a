// An inode that comes into being: what it is like, what it has from its directory, whether it may.
// Names and holders are its operation's business.
#pragma once

#include "mds/state/model/command.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// Changes nothing yet. EDQUOT; EIO: the number is in use.
Result<InodeRecord> newInode(const CreateOp& op, const Command& command, const View& view,
                             const InodeRecord& parent);
// newInode() does this. A caller that then gives the inode to its real creator does it again.
void keepUnchargedOnlyForRoot(const View& view, Attributes& made);
// With its ACLs; counts what it takes.
void putMadeInode(Txn& txn, const InodeRecord& record, const Xattrs& xattrs, Time now);
void putNewInode(const CreateOp& op, const Command& command, Txn& txn, const InodeRecord& parent,
                 InodeRecord record);

// As putNewInode, and adds its entry to `parent` under `key`, from freeEntryKey. Stores `parent`.
void linkNewInode(const CreateOp& op, const Command& command, Txn& txn, InodeRecord& parent,
                  const std::string& key, InodeRecord record);

}  // namespace trainfs::mds
