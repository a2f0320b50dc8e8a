// How code that works on files reports errors to the command that called it.
#pragma once

#include <cerrno>
#include <cstring>
#include <functional>
#include <stdexcept>
#include <string>

namespace trainfs::tfs {

struct Failure : std::runtime_error {
  Failure(int code, const std::string& message) : std::runtime_error(message), code(code) {}
  int code;  // an errno, for the exit status
};

[[noreturn]] inline void failOn(const std::string& path, int code = errno) {
  throw Failure(code, path + ": " + std::strerror(code));
}

[[noreturn]] inline void failAt(const char* action, const std::string& path, int code = errno) {
  failOn(std::string("cannot ") + action + " " + path, code);
}

// Shows the user a problem that does not end the work.
using Warn = std::function<void(const std::string& message)>;

}  // namespace trainfs::tfs
