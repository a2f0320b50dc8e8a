// What all mutations share: they are ordered after the mutations of callers that gave up, and they
// update the cached state of the directories that they modify.
#pragma once

#include <functional>
#include <memory>

#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// Held until the outcome of a mutation is known.
using InDoubt = std::shared_ptr<void>;

// Runs `start` once no abandoned mutation concerns what this one changes, or with EINTR if the
// caller has given up by then. If the caller gives up later, this mutation holds up the calls that
// depend on `changed` until InDoubt is released.
void startMutation(const CallPtr& call, Subjects changed, Answer<InDoubt> start);

// What a change of attributes changes.
Subject subjectOf(const SetAttrOp& op);

// Sends a mutation to the MDS.
void execute(const CallPtr& call, Identity identity, Operation op, Answer<Outcome> answer);

// Sends a mutation that creates an inode, with the caller's umask. A reply always has a node.
void executeCreate(const CallPtr& call, CreateOp op, Answer<Outcome> answer);

}  // namespace trainfs::client::ops
