// The inodes that removed names refer to, and the objects that the trash keeps for them. A kept
// inode is not among the inodes, so only code that asks for it here sees it. See
// docs/design/trash.md.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "mds/state/model/records.h"
#include "mds/state/model/trash_records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// Whether the store may have records of the trash. Another MDT can send some as soon as the floor
// allows it, which is before the level is active here.
bool mayHaveTrash(const View& view);

// A corrupt record counts as none.
std::optional<KeptInode> findKept(const View& view, InodeId inode);
// Nothing without content, or if that is corrupt.
std::optional<InodeRecord> recordOfKept(InodeId inode, const KeptInode& kept);
// The same for the layout of a regular file.
std::optional<Layout> layoutOfKept(InodeId inode, const KeptInode& kept);
// True if a kept file may have the objects with this inode and generation in their IDs, so also
// if its record is corrupt.
bool trashKeepsObjects(const View& view, InodeId source, uint32_t generation);
// The same, if no file outside the trash has them.
bool isOnlyInTrash(const View& view, const ObjectId& object);
// The inodes that prepared cross-MDT transactions will restore. Their records must stay.
std::set<InodeId> promisedRevivals(const View& view);

// What a record adds to the usage of its holder: on the MDT, and on one member of each chain.
uint64_t storedBytesOf(const KeptInode& kept);
std::map<uint32_t, uint64_t> chainBytesOf(InodeId inode, const KeptInode& kept);
void countTrashUsage(Txn& txn, uint32_t uid, int64_t entries, int64_t bytes);
void countTrashChainBytes(Txn& txn, ChainId chain, uint32_t uid, int64_t bytes);
// Stores or erases the record, and updates the usage. `before` is what the store has.
void replaceKept(Txn& txn, InodeId inode, const KeptInode* before, const KeptInode* after);

// The inode has lost its last link and its last holder. If the trash refers to it, this copies its
// content and takes over its objects. False: the caller makes them garbage.
bool keepContent(Txn& txn, const InodeRecord& record);
// For a directory that goes, or of which this MDT no longer has entries.
void eraseRemovalNotes(Txn& txn, InodeId directory);
// Stores `after`, or erases the record. If the content goes with that, the objects become garbage
// unless another file has them or a recovery checkpoint needs them.
void releaseKept(Txn& txn, InodeId inode, const KeptInode& before, const KeptInode* after);
// Shared objects count once, and only while no file outside the trash has them. Call this after
// their holders have changed.
void recountKeptHolders(Txn& txn, InodeId source, uint32_t generation);

}  // namespace trainfs::mds
