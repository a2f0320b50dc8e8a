// Why an administrative request has failed. Functions return it. The key client and the opening of
// a service throw it.
#pragma once

#include <exception>
#include <string>
#include <utility>

namespace trainfs::tfs {

struct AdminError : std::exception {
  AdminError() = default;  // success
  AdminError(int code, std::string message) : code(code), message(std::move(message)) {}

  explicit operator bool() const { return code != 0; }
  const char* what() const noexcept override { return message.c_str(); }

  int code = 0;         // an errno, which is also the exit status of a command
  std::string message;  // for the user
  std::string reasons;  // why each server failed, if none has replied; otherwise empty
};

// The error for the `reasons` of askServers(), or success if there are none. The code is EPERM if a
// server has refused the key, and otherwise ENOTCONN: a later attempt may succeed.
AdminError noReply(const std::string& reasons);

}  // namespace trainfs::tfs
