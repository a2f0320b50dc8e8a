#include "gateway/request.h"

#include <kj/encoding.h>

#include <algorithm>
#include <charconv>

#include "trainfs/base/values.h"

namespace trainfs::gateway {
namespace {

constexpr std::string_view kUrlPrefix = "/webhdfs/v1";

std::string decoded(std::string_view text, bool plusIsSpace) {
  const auto bytes = kj::decodeBinaryUriComponent(kj::arrayPtr(text.data(), text.size()),
                                                  {/*nulTerminate=*/false, plusIsSpace});
  std::string result(bytes.begin(), bytes.end());
  if (bytes.hadErrors || result.find('\0') != std::string::npos)
    throw invalidArgument("'" + std::string(text) + "' has an invalid percent-encoding");
  return result;
}

// Removes the text up to the separator from `rest`.
std::string_view takeUntil(std::string_view& rest, char separator) {
  const std::string_view first = rest.substr(0, rest.find(separator));
  rest.remove_prefix(std::min(first.size() + 1, rest.size()));
  return first;
}

std::optional<int64_t> wholeNumber(const std::string& text, int base) {
  int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return value;
}

RemoteError invalidValue(const std::string& name, const std::string& value,
                         const std::string& expected) {
  return invalidArgument("Invalid value for webhdfs parameter \"" + name + "\": '" + value +
                         "'; expected " + expected);
}

}  // namespace

RemoteError invalidArgument(const std::string& message) {
  return {400, "java.lang.IllegalArgumentException", message};
}

RemoteError accessDenied(const std::string& message) {
  return {403, "org.apache.hadoop.security.AccessControlException", message};
}

RemoteError connectionLost(const std::string& message) {
  return {400, "java.io.EOFException", message};
}

std::string normalPath(std::string_view path) {
  const auto invalid = [path](const char* reason) {
    return invalidArgument("Invalid path name '" + std::string(path) + "': " + reason);
  };
  if (!path.empty() && !path.starts_with('/')) throw invalid("it must begin with '/'");
  std::string normal;
  for (std::string_view rest = path; !rest.empty();) {
    const std::string_view name = takeUntil(rest, '/');
    if (name == "." || name == "..") throw invalid("it must not contain '.' or '..'");
    if (!name.empty()) normal.append("/").append(name);
  }
  return normal.empty() ? "/" : normal;
}

std::string parentOf(const std::string& path) {
  return path.substr(0, std::max<size_t>(path.rfind('/'), 1));
}

std::string childOf(const std::string& path, std::string_view name) {
  return (path == "/" ? path : path + "/") + std::string(name);
}

Request::Request(std::string_view target, std::string_view query) {
  if (!target.starts_with(kUrlPrefix))
    throw RemoteError(404, "java.io.FileNotFoundException",
                      "This is a WebHDFS gateway; its URLs begin with /webhdfs/v1/");
  path_ = normalPath(decoded(target.substr(kUrlPrefix.size()), false));
  while (!query.empty()) {
    std::string_view pair = takeUntil(query, '&');
    const std::string name = lowerCase(decoded(takeUntil(pair, '='), true));
    const std::string value = decoded(pair, true);
    if (value.empty()) continue;
    if (parameters_.try_emplace(name, value).first->second != value)
      throw invalidArgument("The parameter \"" + name + "\" has two different values");
  }
}

std::string Request::operation() const {
  std::string name = text("op").value_or("");
  for (char& letter : name)
    if (letter >= 'a' && letter <= 'z') letter += 'A' - 'a';
  return name;
}

std::optional<std::string> Request::text(const std::string& name) const {
  const auto found = parameters_.find(name);
  return found == parameters_.end() ? std::nullopt : std::optional(found->second);
}

bool Request::flag(const std::string& name, bool fallback) const {
  const std::string given = text(name).value_or(fallback ? "true" : "false");
  const auto value = parseBoolean(given);
  if (!value) throw invalidValue(name, given, "true or false");
  return *value;
}

std::set<std::string> Request::words(const std::string& name,
                                     const std::set<std::string>& known) const {
  const std::string given = lowerCase(text(name).value_or(""));
  std::set<std::string> result;
  for (std::string_view rest = given; !rest.empty();) result.emplace(takeUntil(rest, ','));
  if (std::ranges::includes(known, result)) return result;
  std::string expected = "a list of:";
  for (const std::string& word : known) expected += " " + word;
  throw invalidValue(name, given, expected);
}

std::optional<int64_t> Request::number(const std::string& name, int64_t least) const {
  const auto given = text(name);
  if (!given || *given == "null") return std::nullopt;  // what Java's client sends for none
  const auto value = wholeNumber(*given, 10);
  if (!value || *value < least)
    throw invalidValue(name, *given, "a whole number of at least " + std::to_string(least));
  return value;
}

std::optional<uint32_t> Request::permission() const {
  const auto given = text("permission");
  if (!given) return std::nullopt;
  const auto value = wholeNumber(*given, 8);
  if (!value || *value < 0 || *value > 01777)
    throw invalidValue("permission", *given, "an octal number from 0 to 1777");
  return *value;
}

}  // namespace trainfs::gateway
