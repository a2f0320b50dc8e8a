// The time that files are stamped with.
#pragma once

#include <time.h>

#include "trainfs/types.h"

namespace trainfs::client {

inline Time realtime() {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return {now.tv_sec, static_cast<uint32_t>(now.tv_nsec)};
}

}  // namespace trainfs::client
