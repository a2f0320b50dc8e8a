// Keeps a rename or a hard link behind the buffered writes and queued changes of what it publishes,
// and fails it if one of those was lost. Any thread.
#pragma once

#include "base/task.h"
#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// Both return when the servers have the operations that have returned, or with EIO.
Task<Status> prepareRename(CallContext& call, const RenameOp& op);
Task<Status> prepareLink(CallContext& call, const LinkOp& op);

}  // namespace trainfs::client::ops
