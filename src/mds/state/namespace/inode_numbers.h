// Which inode numbers this metadata has had. Each is used once, and every leader begins above all
// that earlier ones can have come to: if the store is an older copy, files were made since that it
// has not heard of. What it passed over then it remembers. Used by the operations inside one
// transaction, and read on snapshots.
#pragma once

#include <cstdint>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// A leader begins at least so many further for each second of the clock.
inline constexpr uint64_t kInodesPerSecond = 65'536;

// Where a leader begins. No earlier leader can have reached it, as long as it has created fewer than
// kInodesPerSecond. If this store is an older copy, a new file must not find the objects of a lost one.
InodeId leastInode(const View& view, Time now);
// After a recovery. If the numbers are ahead of the clock, leastInode() would reuse the lost ones.
void skipLostNumbers(Txn& txn, Time now);

// In a new store: what it begins with.
void beginNumbers(Txn& txn, InodeId next);
// There is an inode of that number.
void useNumber(Txn& txn, InodeId inode);
// In a damaged store: there should be one.
void missNumber(Txn& txn, InodeId inode);
// Whatever had that number, if anything had, was made here; so if it is not here, it was removed.
// False: perhaps a copy that has been replaced by this one made a file of it, or it was lost.
bool isAccountedFor(const View& view, InodeId inode);

}  // namespace trainfs::mds
