// Asks one MDT to purge its trash for the writes that lack space on one OST. Belongs to the control
// thread.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>

#include "oss.capnp.h"
#include "oss/store/ost.h"

namespace trainfs::oss {

// Runs for as long as the registration lasts. Throws DISCONNECTED when that ends.
kj::Promise<void> relayTrashRequests(kj::Timer& timer, Ost& ost, uint16_t mdt,
                                     rpc::OstLease::Client lease);

}  // namespace trainfs::oss
