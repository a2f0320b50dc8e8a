// Finds out which rank of which run this process is. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace trainfs::tfs::bench {

inline constexpr uint32_t kRanksMax = 10'000;

struct LaunchOptions {
  std::optional<uint32_t> rank = {}, ranks = {};
  std::optional<std::string> runId = {};
};

struct Launch {
  uint32_t rank = 0, ranks = 1;
  std::string runName = {};  // a file name; empty: a single rank, which may choose any
};

// Returns an empty string for a variable that is not set.
using Environment = std::function<std::string(const char* name)>;
// Options take precedence over Slurm's variables. Throws a Failure for a wrong command line.
Launch identifyLaunch(const LaunchOptions& options, const Environment& environment);

}  // namespace trainfs::tfs::bench
