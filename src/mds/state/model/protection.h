// What the flags `i` (immutable) and `a` (append only) of chattr(1) forbid: names, links,
// attributes. Linux has these rules in its VFS, for inodes that it knows to have the flags; of a
// FUSE file system it knows none. So all of them are here, each named after the function that has
// it there, and answers EPERM. Writing, and who may set the flags, is the client's business.
#pragma once

#include "mds/state/model/command.h"
#include "mds/state/model/records.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// may_create()
Status mayAddTo(const InodeRecord& directory);
// may_delete(), of a name that goes or moves
Status mayTake(const InodeRecord& victim, const InodeRecord& directory);
// The same for a name that goes. `ownsSnapshots` (kLevelOwnedSnapshots): the seal of a file holds
// its name only in a sealed directory, so that deleting a snapshot never makes a file writable.
Status mayUnlink(const InodeRecord& victim, const InodeRecord& directory, bool ownsSnapshots);
// Whether the name is that of the directory's snapshots, and not an ordinary entry.
bool isSnapshotsEntry(const InodeRecord& directory, std::string_view name);
// For the old and the new name of a rename: the snapshots of a directory stay where they are.
Status mayRenameEntry(const InodeRecord& directory, std::string_view name);
// Nobody but root takes a directory out of an administrator's unfinished snapshot, or moves that.
Status mayMoveUncharged(const InodeRecord& moved, const Identity& caller);
// vfs_link()
Status mayLink(const InodeRecord& file);
// may_setattr(), vfs_truncate(), vfs_fallocate()
Status maySet(const SetAttrOp& op, const InodeRecord& record);
// xattr_permission()
Status maySetXattrs(const InodeRecord& record);

}  // namespace trainfs::mds
