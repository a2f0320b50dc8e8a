// Steps through trees. The rules for all operations are in call_context.h.
#pragma once

#include "client/ops/call_context.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::client::ops {

// Answers when the data of the files that the step has cloned is durable. The MDS recalls what the
// step changes from this client too.
void stepThroughTree(const CallPtr& call, TreeStep step, Answer<TreePage> answer);

// Answers when no OST accepts a write grant of that MDT from before the call. EINVAL: there is no
// such MDT. EOPNOTSUPP: its feature level is too low.
void revokeWriteGrants(const CallPtr& call, uint32_t mdt, Answer<Done> answer);

}  // namespace trainfs::client::ops
