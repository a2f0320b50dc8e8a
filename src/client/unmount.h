// The end of a client: it sends what it still has to the servers (docs/design/unmount.md). Any
// thread. Only endSessions() blocks. Callbacks run at once or on a thread of the client.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "client/client.h"

namespace trainfs::client {

// True if only this client has a change whose call has returned. File sizes do not count, because
// the MDS can recover them from the OSTs.
bool hasUnsent(Client& client);

// Until the matching resume, each directory operation waits for the MDS.
void suspendQueueing(Client& client);
void resumeQueueing(Client& client);

// Runs `done` when each change whose call has returned is on the servers or in the LossLedger. That
// has no time limit. Queueing is suspended meanwhile, and the client stays usable.
void sendUnsent(Client& client, std::function<void()> done);

// The same, but it also waits for size reports, for at most kDrainReportTimeout. An unmount has
// succeeded if LossLedger::takeUnreported() is empty afterwards.
inline constexpr std::chrono::seconds kDrainReportTimeout{5};
void drain(Client& client, std::function<void()> done);

// Describes the unsent changes like the LossLedger, within InodeLocator::kTimeout. `names` supplies
// the paths while the MDS is down.
using InodeNames = std::map<InodeId, ToldName>;
void describeUnsent(Client& client, InodeNames names,
                    std::function<void(std::vector<std::string>)> done);

// The mount is gone: reports what is left and ends the sessions. False: not within `patience`.
bool endSessions(Client& client, std::chrono::milliseconds patience);

}  // namespace trainfs::client
