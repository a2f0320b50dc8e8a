// The traffic of the network interfaces in this process's namespace. Thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace trainfs {

struct InterfaceCounters {
  std::string name;
  uint64_t receivedBytes = 0, sentBytes = 0;
  uint64_t bitsPerSecond = 0;  // 0: unknown, or a virtual interface
  // Of its root queueing discipline: packets that a rate limit has delayed, and the queue now.
  uint64_t overlimits = 0, backlogBytes = 0;
};

inline constexpr size_t kInterfacesMax = 12;

// Those that have carried the most bytes, at most kInterfacesMax. It can block.
std::vector<InterfaceCounters> busiestInterfaces();

}  // namespace trainfs
