// Clones and the marks of snapshots. The rules for all operations are in call_context.h.
#pragma once

#include <string>

#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// See kCloneFile in protocol/ioctls.h.
void cloneFile(const CallPtr& call, InodeId source, const InodePtr& target, bool seal,
               Answer<Done> answer);

// `op` has kAddMarks or kRemoveMarks, and is about the entry `name` of its inode. An empty name
// means that inode itself.
void changeMarks(const CallPtr& call, SetAttrOp op, std::string name, Answer<Done> answer);

}  // namespace trainfs::client::ops
