#include "client/base/removal_numbers.h"

#include <sys/random.h>

#include <algorithm>

namespace trainfs::client {
namespace {

// Not std::random_device, from which the client simulator draws its schedules. The number is no
// secret, so the time will do while the kernel has no entropy.
uint64_t drawRemovalNumber() {
  uint64_t number = 0;
  if (getrandom(&number, sizeof number, GRND_NONBLOCK) != sizeof number)
    number = std::chrono::system_clock::now().time_since_epoch().count();
  return std::max<uint64_t>(number, 1);
}

}  // namespace

uint64_t RemovalNumbers::numberOf(Remover remover, BootClock::time_point now, bool removes) {
  const uint64_t key = (uint64_t{remover.uid} << 32) | static_cast<uint32_t>(remover.process);
  const MutexLock lock(mutex_);
  Removal& removal = removals_.use(key);
  if (removal.number == 0 || now - removal.lastAt >= kPause) removal = {drawRemovalNumber(), now};
  if (removes) removal.lastAt = now;
  return removal.number;
}

}  // namespace trainfs::client
