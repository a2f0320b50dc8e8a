// The random numbers by which the trash groups what one process removes; see docs/design/trash.md.
// Owned by the Client. Thread-safe.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "client/base/boot_clock.h"
#include "client/base/clock_map.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class RemovalNumbers {
 public:
  // A process that has removed nothing for this long gets a new number.
  static constexpr std::chrono::minutes kPause{5};
  // Beyond it, a process that removes little gets a new number early.
  static constexpr size_t kProcessesMax = 4096;

  // A process can act for several users, as the gateway does.
  struct Remover {
    int process = 0;  // all that are unknown count as process 0
    uint32_t uid = 0;
  };
  // Never 0. Only a call with `removes` ends the pause.
  uint64_t numberOf(Remover remover, BootClock::time_point now, bool removes);

 private:
  struct Removal {
    uint64_t number = 0;
    BootClock::time_point lastAt;
  };
  Mutex mutex_;
  ClockMap<uint64_t, Removal> removals_ GUARDED_BY(mutex_){kProcessesMax};
};

}  // namespace trainfs::client
