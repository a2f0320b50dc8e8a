// Fails the calls that would build on a lost change (docs/design/lost-changes.md). A caller that
// has given up uses no error up. Renames are in rename_order.h. Any thread.
#pragma once

#include <functional>
#include <vector>

#include "base/task.h"
#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// For a change in these directories.
Status checkChangeIn(CallContext& call, const std::vector<InodeId>& directories);
// These two also fail the copy with which a program may answer a failed rename.
Status checkMutation(CallContext& call, const Operation& op,
                     const std::vector<InodeId>& directories);
Status checkTruncation(CallContext& call, InodeId file);
// For a mutation that goes to the MDS, after the queued changes: it removes no name of a file whose
// link is lost. checkMutation() does the same for the names that the client has cached.
Task<Status> checkRemoval(CallContext& call, const Operation& op);
// The MDS refuses a rename too, for the losses of other clients.
void noteRenameResult(CallContext& call, const RenameOp& op, Status result);
// The end of an fsync, after the inode's queued changes. `synced` is its result so far.
void checkSync(const CallPtr& call, const InodePtr& inode, Losses::Mark mark, Status synced,
               Answer<Done> answer);

// Returns what to call with the outcome of the mutation, so that the losses that it replaces fail
// no rename. Null if there are no losses.
std::function<void(const Outcome&)> watchRepairs(LossLedger& ledger, const Operation& op);

}  // namespace trainfs::client::ops
