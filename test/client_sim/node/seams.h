// What the simulator replaces at link time: the clocks, random devices, Alarms and
// DataClient::create().
#pragma once

#include <span>

#include "client_sim/cluster/mount_facts.h"

namespace trainfs::client_sim {

// A Client is about to be constructed in `memory`. Its alarms and its DataClient run on `process`.
void announceClient(std::span<const std::byte> memory, MountFacts& mount, Host& process);

}  // namespace trainfs::client_sim
