// The rules for snapshots that the leader checks before it logs a mutation. They may need another
// MDT, or must hold below kLevelOwnedSnapshots too, where apply() cannot change. Owned by the MDS
// event loop.
#pragma once

#include <kj/async.h>

#include <optional>

#include "mds/coordination/multi_mdt/participant.h"

namespace trainfs::mds {

// Nothing: no rule concerns the operation. Otherwise it resolves to an errno, or 0.
std::optional<kj::Promise<int>> checkSnapshotRules(Store& store, const Participant::Peers& peers,
                                                   const Operation& op);

// Stops charging the snapshots that administrators made below kLevelOwnedSnapshots. Runs as long as
// the server does.
struct PolicyParts;
kj::Promise<void> unchargeOldSnapshots(PolicyParts parts);

}  // namespace trainfs::mds
