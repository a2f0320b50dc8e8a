// How code that works on files reports errors to the command that called it.
#pragma once

#include <cerrno>
#include <cstring>
#include <functional>
#include <string>

#include "admin/cluster/failure.h"

namespace trainfs::tfs {

[[noreturn]] inline void failOn(const std::string& path, int code = errno) {
  throw Failure(code, path + ": " + std::strerror(code));
}

[[noreturn]] inline void failAt(const char* action, const std::string& path, int code = errno) {
  failOn(std::string("cannot ") + action + " " + path, code);
}

// Shows the user a problem that does not end the work.
using Warn = std::function<void(const std::string& message)>;

}  // namespace trainfs::tfs
