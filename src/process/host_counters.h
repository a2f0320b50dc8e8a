// How busy this machine is, as the `host` lines of docs/formats/stats.md. `tfs doctor` compares two
// readings. What the kernel does not provide is left out. Thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace trainfs {

void appendHostValue(std::string& text, std::string_view name, uint64_t value);

// CPUs, memory and network interfaces. It can block on the kernel's routing lock.
std::string readHostCounters();

// The same for an event loop, which it delays by at most 50 ms. One thread of the process takes the
// readings, for a minute after the last call. It also measures how long the process was stalled.
std::string recentHostCounters();

// The block device that holds the directory.
std::string readDiskCounters(const std::string& directory);

}  // namespace trainfs
