#include "mds/base/system.h"

#include <kj/debug.h>
#include <sys/random.h>

#include <ctime>

namespace trainfs::mds {

Time systemTime() {
  timespec wall{};
  KJ_SYSCALL(clock_gettime(CLOCK_REALTIME, &wall));
  return {wall.tv_sec, static_cast<uint32_t>(wall.tv_nsec)};
}

uint64_t systemRandom() {
  uint64_t number = 0;
  ssize_t got = 0;
  KJ_SYSCALL(got = getrandom(&number, sizeof number, 0));
  KJ_ASSERT(got == sizeof number);
  return number;
}

}  // namespace trainfs::mds
