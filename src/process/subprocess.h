// Runs a program without a shell, and collects its output. Used by one thread at a time.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "trainfs/base/descriptor.h"

namespace trainfs {

// Searches PATH, then the sbin directories. Returns an empty string if the program is missing.
std::string findProgram(const std::string& name);
// Prefers the trainfs program that was installed or built with this one. `buildFolder` is its place
// in a build directory, in which this program is two levels down too.
std::string findOwnProgram(const std::string& name, const std::string& buildFolder);

// The destructor neither kills nor waits for the program, which may be blocked on a failed disk.
class Subprocess {
 public:
  static constexpr size_t kOutputBytesMax = 64 * 1024;

  struct Ended {
    int status = 0;      // 128 + N after signal N
    std::string output;  // standard output and error, without trailing whitespace
  };

  struct Options {
    std::string input = {};
    std::vector<std::string> variables = {};  // NAME=VALUE, on top of this process's
    size_t outputBytesMax = kOutputBytesMax;
    bool hasOwnGroup = false;  // finish() then also kills what the program has started
  };

  // `arguments` starts with argv[0]. Throws std::runtime_error if the program cannot be started.
  Subprocess(const std::string& path, std::vector<std::string> arguments, Options options);
  Subprocess(const std::string& path, std::vector<std::string> arguments)
      : Subprocess(path, std::move(arguments), Options()) {}

  // After any of these has returned a result, call none again.
  Ended wait();
  std::optional<Ended> poll();
  // Kills the program and returns nothing after `timeout`, or once `isCancelled` returns true.
  std::optional<Ended> finish(std::chrono::milliseconds timeout,
                              const std::function<bool()>& isCancelled = nullptr);
  // Also after finish() has killed the program.
  std::string outputSoFar() const;

 private:
  std::optional<Ended> reap(int flags);

  Descriptor output_;
  size_t outputBytesMax_;
  bool hasOwnGroup_;
  pid_t pid_ = -1;
};

}  // namespace trainfs
