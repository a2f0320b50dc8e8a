// What a change makes out of date of what clients keep. Reads a snapshot: the names that the change
// is about must not be changing.
#pragma once

#include "mds/coordination/leases/lease_table.h"
#include "mds/state/model/command.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

Outdated outdatedBy(const View& view, const Operation& op);
// The same of this MDT's parts of a change of several.
Outdated outdatedBy(const View& view, const Parts& parts);
// Another client begins to write it.
Outdated outdatedByWriting(const View& view, InodeId file);

// Whose attributes it changes, if any.
InodeId inodeChangedBy(const Operation& op);

// The file that a client lets nobody read while it waits for the answer; or none.
InodeId fileHeldBy(const Operation& op);

}  // namespace trainfs::mds
