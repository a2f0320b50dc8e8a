// The path and the parameters of a WebHDFS request, and the protocol's errors. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>

namespace trainfs::gateway {

// Becomes the error response.
class RemoteError : public std::runtime_error {
 public:
  // `javaClass` is a string literal.
  RemoteError(int status, const char* javaClass, const std::string& message)
      : std::runtime_error(message), status(status), javaClass(javaClass) {}

  const int status;
  const char* const javaClass;
};
RemoteError invalidArgument(const std::string& message);
RemoteError accessDenied(const std::string& message);
RemoteError connectionLost(const std::string& message);

// An absolute path without empty names. It refuses "." and "..", as HDFS does.
std::string normalPath(std::string_view path);
std::string parentOf(const std::string& path);
std::string childOf(const std::string& path, std::string_view name);

// All methods throw RemoteError for an invalid value.
class Request {
 public:
  // Both are still percent-encoded.
  Request(std::string_view target, std::string_view query);

  const std::string& path() const { return path_; }
  std::string operation() const;  // in capitals

  // Names are in lower case. An empty value counts as none.
  std::optional<std::string> text(const std::string& name) const;
  bool flag(const std::string& name, bool fallback = false) const;
  // A comma-separated list, in lower case. Only the words in `known` are valid.
  std::set<std::string> words(const std::string& name, const std::set<std::string>& known) const;
  std::optional<int64_t> number(const std::string& name, int64_t least) const;
  std::optional<uint32_t> permission() const;

 private:
  std::string path_;
  std::map<std::string, std::string> parameters_;
};

}  // namespace trainfs::gateway
