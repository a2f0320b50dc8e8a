// Proves that the writers of a clean file have changed no byte, from kLevelSafeBuckets on. Shared
// objects never change, so a write needs a command first: one that changes the layout, or one that
// calls markDirty(). A report of a write counts too, but the proof needs none.
#pragma once

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Before an open gives the file a write mark. Marks the objects of a clean file as shared, with the
// file as their only holder. This changes the stored inode.
void guardCleanObjects(Txn& txn, InodeId file);
// The file has a write mark. It is dirty meanwhile, because its client may buffer writes.
void noteWriter(Txn& txn, InodeId file);
// A writer has changed data.
void noteWrite(Txn& txn, InodeId file);
// The file has lost a write mark. After the last one, an unwritten file is clean again.
void noteWriterGone(Txn& txn, InodeId file);

}  // namespace trainfs::mds
