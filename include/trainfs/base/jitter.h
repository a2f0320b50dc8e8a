// Random delays, so that peers that lose a server together do not all retry together. Any thread.
#pragma once

#include <kj/time.h>

#include <cstdint>
#include <random>

namespace trainfs {

// Uniformly distributed, both bounds included.
inline kj::Duration randomDelay(kj::Duration least, kj::Duration most) {
  thread_local std::minstd_rand engine(std::random_device{}());
  std::uniform_int_distribution<int64_t> range(least / kj::MICROSECONDS, most / kj::MICROSECONDS);
  return range(engine) * kj::MICROSECONDS;
}

}  // namespace trainfs
