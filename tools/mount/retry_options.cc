#include "retry_options.h"

#include <string_view>

#include "trainfs/base/values.h"

namespace trainfs::mounting {
namespace {

std::optional<std::chrono::seconds> parseRetryTime(const std::string& text) {
  const auto seconds =
      parseQuantity(parseUnsigned(text) ? text + "min" : text, ValueUnit::kSeconds);
  const auto most = static_cast<uint64_t>(std::chrono::seconds(RetryOptions::kRetryMax).count());
  if (!seconds || *seconds > most) return std::nullopt;
  return std::chrono::seconds(*seconds);
}

// Returns nothing if the option is for the client, and otherwise what is wrong or an empty string.
std::optional<std::string> takeRetryOption(const std::string& option, RetryOptions& options) {
  const size_t equals = option.find('=');
  const std::string name = option.substr(0, equals);
  const std::string value = equals == std::string::npos ? "" : option.substr(equals + 1);
  options.isRemount |= option == "remount";
  if (name == "bg" || name == "fg") {
    const auto on = parseBoolean(equals == std::string::npos ? "on" : value);
    if (!on) return "option " + name + " takes " + kBooleanForms + ", not '" + value + "'";
    options.background = *on == (name == "bg");
    return "";
  }
  if (name != "retry") return std::nullopt;
  options.retry = parseRetryTime(value);
  if (options.retry) return "";
  return "option retry takes minutes from 0 to 1000000, or a duration such as 30s or 2h, not '" +
         value + "'";
}

}  // namespace

std::chrono::seconds RetryOptions::retryTime() const {
  return retry.value_or(std::chrono::minutes(background.value_or(false) ? 10'000 : 2));
}

std::string takeRetryOptions(std::string& list, RetryOptions& options) {
  std::string rest;
  for (size_t begin = 0, end = 0; begin < list.size(); begin = end + 1) {
    // A value in double quotes may hold commas.
    bool isQuoted = false;
    for (end = begin; end < list.size() && (isQuoted || list[end] != ','); ++end)
      if (list[end] == '"') isQuoted = !isQuoted;
    const std::string option = list.substr(begin, end - begin);
    const auto wrong = takeRetryOption(option, options);
    if (wrong && !wrong->empty()) return *wrong;
    if (!wrong) rest.append(rest.empty() ? "" : ",").append(option);
  }
  list = rest;
  return {};
}

}  // namespace trainfs::mounting
