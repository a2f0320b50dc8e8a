// What one MDT does when names of a directory move from one MDT to another, or when another MDT
// changes the attributes of a directory of which this one has names. Used by the operations inside
// one transaction; the writer's thread.
#pragma once

#include "mds/state/model/command.h"
#include "mds/state/store/store.h"
#include "mds/state/txn/peer_mdt.h"

namespace trainfs::mds {

// Afterwards this MDT still has the directory, or names of it.
bool hasNamesAfter(const StripesPart& part, const View& view);
// Things are as the part says.
bool isAsPlanned(const StripesPart& part, const View& view);
// Cannot fail if they are.
void change(const StripesPart& part, Txn& txn);
// What is made in the directory here inherits from them.
void takeCopy(Txn& txn, const NewInodePart& directory, Time now);

// The names whose hashes are from `first` to before `end`, in all at most `most`, but for those of
// one hash: then `end` comes earlier.
SeenNames namesBetween(const View& view, InodeRecord directory, uint64_t first, uint64_t end,
                       size_t most);

}  // namespace trainfs::mds
