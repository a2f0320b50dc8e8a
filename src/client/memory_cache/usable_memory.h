// How much memory this process can have.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace trainfs::client {

// The machine's memory, or the lowest limit of the process's cgroup and its ancestors if that is
// less. Tests pass a directory that stands for the root of the file system.
uint64_t usableMemoryBytes(const std::string& root = "");

// Under strict overcommit (vm.overcommit_memory=2): what is left of the machine's commit limit.
// Nothing in the other modes.
std::optional<uint64_t> uncommittedBytes(const std::string& root = "");

}  // namespace trainfs::client
