// What happens to the targets between opening and serving them: trainfs-mds --force-new-cluster,
// and the record that makes the option take effect only once. Runs on the main thread.
// docs/design/identity.md.
#pragma once

#include <kj/async-io.h>

#include <memory>
#include <vector>

#include "mds/replica/log/journal.h"
#include "mds/served_mdt.h"

namespace trainfs::mds {

// Recovers the MDTs if `force` is set, and gives each its IdentityKeeper. `journals` has one for
// each MDT. Throws std::runtime_error; if any MDT must not be recovered, none has been changed.
void prepareMdts(kj::AsyncIoContext& io, std::vector<MdtConfig>& mdts,
                 const std::vector<std::unique_ptr<Journal>>& journals, bool force);

}  // namespace trainfs::mds
