// What one record of the trash must agree with, and its repair. A repair never makes garbage,
// because the record that it relies on may be the corrupt one. The object check then finds the
// objects that no file has. docs/formats/mdt.md has the invariants.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "mds/state/model/command.h"
#include "mds/state/model/trash_records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// True if the record counts in KeptInode::references on this MDT.
bool isLocalReference(uint16_t mdt, const RemovedName& name);

// Empty: the record is consistent, apart from counts that only a scan can verify.
std::string problemOfTrashRecord(const View& view, std::string_view key, std::string_view value);

// The repair of a kept inode that counts `stored` references, but has `counted`. It does nothing if
// that count has changed meanwhile.
MendOp mendOfReferences(InodeId inode, uint32_t stored, uint32_t counted);
// For a key of usage, the operation has what is used beyond the stored amounts.
void mendTrashRecord(Txn& txn, const MendOp& op);

// After a forced recovery. The lost commands may have purged a kept clone, and then let its source
// write to the objects. This drops the kept files whose source has those objects outside the trash.
// It handles one page of kept holders from that key on. Returns the next key, or an empty one.
std::string dropKeptClonesOfLiveFiles(Txn& txn, std::string_view from);

}  // namespace trainfs::mds
