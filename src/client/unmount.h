// The end of a client: it sends what it still has to the servers.
#pragma once

#include <chrono>

#include "client/client.h"

namespace trainfs::client {

// The mount is gone: reports what is left and ends the sessions. False: not within `patience`.
bool endSessions(Client& client, std::chrono::milliseconds patience);

}  // namespace trainfs::client
