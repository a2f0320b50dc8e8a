// What a clone gets from its source. The commands and the leader's plans share these rules.
#pragma once

#include "mds/state/model/records.h"
#include "mds/state/namespace/inode_acls.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// As cp -a: only root can give the clone away, and a set-ID bit stays only with its owner.
Attributes clonedAttributes(const Identity& caller, const Attributes& source, Attributes clone);
// A user other than root gets only the ACLs and the attributes in the user namespace.
Xattrs clonedXattrs(const View& view, const Identity& caller, InodeId source);
Xattrs xattrsOf(const View& view, InodeId inode);
void replaceXattrs(Txn& txn, InodeId inode, const Xattrs& xattrs);

// A client writes or truncates the file, or the MDS is still working out its size.
bool isChanging(const View& view, InodeId file);
// EMLINK: the objects have too many holders.
Status mayShare(const View& view, InodeId file, const Layout& layout);
// Gives the clone the data and the origin of the source, whose layout is `layout`. Stores the
// source if that changes, but not the clone.
void shareData(Txn& txn, InodeRecord& source, Layout layout, InodeRecord& clone,
               uint32_t formerGeneration);
// True if the contents are equal without a look at the OSTs or a bucket. The sizes are equal.
bool haveSameData(const View& view, const InodeRecord& one, const InodeRecord& other);

}  // namespace trainfs::mds
