// Keeps a rename behind the buffered writes of the files that it moves. Any thread.
#pragma once

#include <functional>

#include "client/client.h"

namespace trainfs::client::ops {

// Runs `next` when the OSTs have the writes that have returned, or those have failed.
void afterWritesOfRenamed(Client& client, const RenameOp& op, std::function<void()> next);

}  // namespace trainfs::client::ops
