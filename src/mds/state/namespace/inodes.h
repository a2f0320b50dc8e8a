// Inodes in the store: their records, links, and what happens when the last link and the last
// holder go. Used by the operations inside one transaction; the writer's thread.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

std::optional<InodeRecord> findInode(const View& view, InodeId inode);
// Also nothing for a corrupt record, which must not fail a command that does not need it.
std::optional<InodeRecord> findIntactInode(const View& view, InodeId inode);
Result<InodeRecord> loadInode(const View& view, InodeId inode);  // ESTALE: no such inode
// ESTALE, ENOTDIR; kNameIsElsewhere: of another MDT's directory there is nothing here.
Result<InodeRecord> loadDirectory(const View& view, InodeId inode);
// For an entry of that name. Also kNameIsElsewhere.
Result<InodeRecord> loadDirectory(const View& view, InodeId inode, std::string_view name);
// Also ENOENT if it is removed and only held open: nothing may be made in it any more.
Result<InodeRecord> loadLinkedDirectory(const View& view, InodeId inode);
Result<InodeRecord> loadLinkedDirectory(const View& view, InodeId inode, std::string_view name);
// Whether this MDT has the directory's names of that hash.
bool hasNames(const View& view, const InodeRecord& directory, uint64_t hash);
void putInode(Txn& txn, const InodeRecord& record);

// From kLevelClockSteps on, sets a ctime or `setAt` that is far ahead back to `now`. Returns whether
// the ctime was. The mtime stays until the next write.
bool rewindTimes(const View& view, Attributes& attributes, Time now);
// Calls rewindTimes(), and returns the time for a change, so that a file gets another ctime.
Time timeOfChange(const View& view, Attributes& attributes, Time now);
// Something of it changes now. If another MDT has changed it before, that one's clock may be ahead.
void touch(const View& view, Attributes& attributes, Time now);
// An entry came or went: POSIX wants the directory's last data modification and status change
// marked.
void touchDirectory(const View& view, InodeRecord& directory, Time now);

using Holders = std::vector<std::pair<InodeId, SessionId>>;

// Takes one link from a file, or all from an (empty) directory. If that was the last, the inode
// becomes an orphan of those holders that are live sessions, or goes. Returns whether the inode is
// still there.
bool dropLink(Txn& txn, InodeRecord record, const Holders& holders, Time now);

// True if the inode is sealed, and the feature level makes the MDS enforce all that this means.
bool isSealEnforced(const View& view, const Attributes& inode);

// ---- data that is on the MDT ----

// Never longer than the file. Where it is shorter, zeros follow.
std::string dataOf(const View& view, InodeId inode);
// The file is that long now, or was in between.
void cutData(Txn& txn, InodeId inode, uint64_t sizeBytes);

// ---- orphans and write marks ----

bool related(const View& view, Relation relation, SessionId session, InodeId inode);
// A write mark makes a file with an origin dirty.
void relate(Txn& txn, Relation relation, SessionId session, InodeId inode);
void unrelate(Txn& txn, Relation relation, SessionId session, InodeId inode);
void unrelateAll(Txn& txn, Relation relation, InodeId inode);
std::vector<InodeId> inodesOf(const View& view, Relation relation, SessionId session,
                              size_t most = SIZE_MAX);
std::vector<SessionId> sessionsOf(const View& view, Relation relation, InodeId inode);

// The session has no handle of the inode any more: its write mark and its hold go, and the inode
// with the last hold.
void releaseHold(Txn& txn, SessionId session, InodeId inode, Time now);

// The objects of what is instantiated in the layout are to be destroyed, unless clones share them.
void putGarbage(Txn& txn, InodeId inode, const Layout& layout);

// Keys that start with `prefix`.
std::vector<std::string> keysOf(const View& view, std::string_view prefix, size_t most = SIZE_MAX);

}  // namespace trainfs::mds
