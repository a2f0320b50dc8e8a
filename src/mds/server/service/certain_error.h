// Errors that a mutation is certain to get, judged from the store. When thousands of clients create
// or remove the same name, all but one fail. These failures need no recall and no log entry.
#pragma once

#include <functional>

#include "mds/state/model/command.h"
#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// EEXIST, ENOENT or ENOTEMPTY; 0 if only applying the mutation can tell. No other mutation of its
// names may be in the log. `isSettled` is false for a directory that a cross-MDT transaction may
// have changed.
int certainError(const View& view, const Operation& op,
                 const std::function<bool(InodeId)>& isSettled);

}  // namespace trainfs::mds
