// Why a request or a command has failed. The clients of services return it, except the key client.
// That one throws it, as does the code that works on files.
#pragma once

#include <stdexcept>
#include <string>
#include <utility>

namespace trainfs::tfs {

struct Failure : std::runtime_error {
  Failure() : Failure(0, "") {}  // success
  Failure(int code, std::string message)
      : std::runtime_error(""), code(code), message(std::move(message)) {}

  explicit operator bool() const { return code != 0; }
  const char* what() const noexcept override { return message.c_str(); }

  int code = 0;         // an errno, which is also the exit status of a command
  std::string message;  // for the user
  std::string reasons;  // why each server failed, if none has replied; otherwise empty
};

// The error for the `reasons` of askServers(), or success if there are none. The code is EPERM if a
// server has refused the key, and otherwise ENOTCONN: a later attempt may succeed.
Failure noReply(const std::string& reasons);

}  // namespace trainfs::tfs
