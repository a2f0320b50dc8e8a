// Keeps a rename or a hard link behind the buffered writes and queued changes of what it publishes,
// and fails it if one of those was lost. Any thread.
#pragma once

#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// Both answer when the servers have the operations that have returned, or with EIO.
void prepareRename(const CallPtr& call, const RenameOp& op, Answer<Done> answer);
void prepareLink(const CallPtr& call, const LinkOp& op, Answer<Done> answer);

}  // namespace trainfs::client::ops
