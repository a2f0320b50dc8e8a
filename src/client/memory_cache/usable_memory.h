// How much memory this process can have.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs::client {

// The machine's memory, or the lowest limit of the process's cgroup and its ancestors if that is
// less. Tests pass a directory that stands for the root of the file system.
uint64_t usableMemoryBytes(const std::string& root = "");

}  // namespace trainfs::client
