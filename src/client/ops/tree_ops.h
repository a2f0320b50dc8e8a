// Steps through trees. The rules for all operations are in call_context.h.
#pragma once

#include "client/ops/call_context.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::client::ops {

// Answers when the data of the files that the step has cloned is durable. The MDS recalls what the
// step changes from this client too.
void stepThroughTree(const CallPtr& call, TreeStep step, Answer<TreePage> answer);

}  // namespace trainfs::client::ops
