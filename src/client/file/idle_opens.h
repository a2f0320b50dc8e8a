// What a session reports when it becomes idle. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "client/cache/inodes.h"

namespace trainfs::client {

// The open files of that MDT, which from now on count as known to it. Nothing: the client must keep
// its lease, because it writes a file or has too many open. No operation may run meanwhile.
std::optional<std::vector<OpenFile>> announceIdleOpens(Inodes& inodes, uint16_t mdt);

}  // namespace trainfs::client
