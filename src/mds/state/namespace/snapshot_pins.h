// Which sessions have mounted which snapshots. A pinned directory keeps its seal, and with it all
// that is below it. See docs/design/snapshot-mounts.md.
#pragma once

#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/model/keys.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

bool isPinned(const View& view, InodeId directory);
bool hasPin(const View& view, SnapshotPin pin);
std::vector<SessionId> sessionsPinning(const View& view, InodeId directory);

// The errors are those of pinSnapshot in mds.capnp.
Status mayPin(const View& view, const PinSnapshotOp& op);
void putPin(Txn& txn, SnapshotPin pin);
void dropPins(Txn& txn, SessionId session);

// Both of its keys exist, and so does its session.
bool isIntactPin(const View& view, SnapshotPin pin);
void mendPin(Txn& txn, SnapshotPin pin);

}  // namespace trainfs::mds
