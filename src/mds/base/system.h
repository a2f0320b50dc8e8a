// What an MDS takes from the machine.
#pragma once

#include <cstdint>

#include "trainfs/types.h"

namespace trainfs::mds {

Time systemTime();        // CLOCK_REALTIME
uint64_t systemRandom();  // getrandom(2)

}  // namespace trainfs::mds
