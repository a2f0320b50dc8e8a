// Keeps a rename behind the buffered writes and queued changes of the files that it moves.
// Any thread.
#pragma once

#include <functional>

#include "client/client.h"

namespace trainfs::client::ops {

// Runs `next` when the servers have the operations that have returned, or those have failed.
void afterWorkInRenamed(Client& client, const RenameOp& op, std::function<void()> next);

}  // namespace trainfs::client::ops
