// Times as lfs writes and reads them: 1w2d3h4m5s. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs::tfs {

// Without the units that are 0: "6d23h59m", "0s".
std::string formatDuration(uint64_t seconds);

// The same, the units in any order; a number alone is seconds. False: garbage or too large.
bool parseDuration(const std::string& text, uint64_t& seconds);

}  // namespace trainfs::tfs
