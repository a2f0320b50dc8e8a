// Runs the command of `tfs profile`, without a shell. Like time(1), tfs outlives an interrupt from
// the terminal, and it passes SIGTERM and SIGHUP on. One at a time.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <vector>

namespace trainfs::tfs {

class ProfiledCommand {
 public:
  struct Ended {
    int status = 0;  // 128 + N after signal N
    std::chrono::steady_clock::time_point at;
    std::optional<uint64_t> readBytes;  // by system calls, with its children
  };

  // Returns an errno if it cannot start. The command gets `profile` in its environment.
  int start(std::vector<std::string> words, uint64_t profile, bool outputToStderr);
  std::optional<Ended> waitUntil(std::chrono::steady_clock::time_point deadline);

 private:
  std::shared_future<Ended> ended_;
};

}  // namespace trainfs::tfs
