// Keeps a rename or a hard link behind the buffered writes and queued changes of what it publishes,
// and fails it if one of those was lost. Any thread.
#pragma once

#include "base/task.h"
#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// Both return when the servers have the operations that have returned, or with EIO.
Task<Status> prepareRename(CallContext& call, const RenameOp& op);
Task<Status> prepareLink(CallContext& call, const LinkOp& op);
// For a rename or link of `file` that joins the queue of the earlier changes. It waits only for the
// file's data. Read BatchQueue::failures() first.
Task<Status> prepareQueued(CallContext& call, const RenameOp& op, InodeId file);
Task<Status> prepareQueued(CallContext& call, const LinkOp& op, InodeId file);

}  // namespace trainfs::client::ops
