// Counts in sentences. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs::tfs {

// "1 file", "2 files". The plural of `noun` must end in a plain "s".
inline std::string counted(uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

}  // namespace trainfs::tfs
