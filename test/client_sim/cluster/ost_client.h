// A DataClient for the model of the OSTs. Requests and replies overtake each other.
#pragma once

#include "client/oss/data_client.h"
#include "client_sim/cluster/mount_facts.h"

namespace trainfs::client_sim {

std::unique_ptr<client::DataClient> makeOstClient(MountFacts& mount, Host& process);

}  // namespace trainfs::client_sim
