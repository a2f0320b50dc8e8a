// The kinds of values in the table of options. Each takes the field of ClientOptions that it
// stores. Only option_table.cc includes this. Pure.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <type_traits>

#include "client/options/option_table.h"
#include "trainfs/base/values.h"

namespace trainfs::client::option_values {

inline std::string withValue(const Option& option, const std::string& value) {
  return value.empty() ? "" : std::string(option.name) + "=" + value;
}

template <auto kField>
void copyField(const ClientOptions& from, ClientOptions& to) {
  to.*kField = from.*kField;
}

// `kValue` is what the switch's first name stores.
template <auto kField, bool kValue = true>
constexpr Option::Value kSwitch{
    [](std::string_view text, ClientOptions& to) {
      to.*kField = (text == "on") == kValue;
      return std::string();
    },
    [](const Option& option, const ClientOptions& from) {
      return std::string(from.*kField == kValue ? option.name : option.opposite);
    },
    copyField<kField>};

// A default below the range means that the option is not set.
template <auto kField, uint64_t kLeast, uint64_t kMost, ValueUnit kUnit = ValueUnit::kNone>
constexpr Option::Value kNumber{[](std::string_view text, ClientOptions& to) {
                                  const ValueRange range{kLeast, kMost, kUnit};
                                  const auto number = range.parse(text);
                                  if (number) to.*kField = static_cast<uint32_t>(*number);
                                  return number ? std::string() : range.describe();
                                },
                                [](const Option& option, const ClientOptions& from) {
                                  const bool isSet = kLeast == 0 || from.*kField != 0;
                                  return withValue(option,
                                                   isSet ? std::to_string(from.*kField) : "");
                                },
                                copyField<kField>};

// `kCheck` returns an empty string, or a description of the valid sizes. 0 means not set.
template <auto kField, std::string (*kCheck)(uint64_t)>
constexpr Option::Value kSize{[](std::string_view text, ClientOptions& to) {
                                const uint64_t bytes = parseSize(text).value_or(0);
                                auto valid = kCheck(bytes);
                                if (valid.empty()) to.*kField = bytes;
                                return valid;
                              },
                              [](const Option& option, const ClientOptions& from) {
                                return withValue(
                                    option, from.*kField != 0 ? std::to_string(from.*kField) : "");
                              },
                              copyField<kField>};

// `kNames` are in the order of the field's enumeration.
template <auto kField, const auto& kNames>
constexpr Option::Value kChoice{
    [](std::string_view text, ClientOptions& to) {
      const auto* chosen = std::ranges::find(kNames, lowerCase(text));
      if (chosen != kNames.end()) {
        to.*kField = static_cast<std::decay_t<decltype(to.*kField)>>(chosen - kNames.begin());
        return std::string();
      }
      std::string valid = kNames.front();
      for (size_t i = 1; i < kNames.size(); ++i)
        valid.append(i + 1 == kNames.size() ? " or " : ", ").append(kNames.at(i));
      return valid;
    },
    [](const Option& option, const ClientOptions& from) {
      return withValue(option, kNames.at(static_cast<size_t>(from.*kField)));
    },
    copyField<kField>};

// `kCheck` returns an empty string, or a description of the valid texts. It may shorten the text.
template <auto kField, std::string (*kCheck)(std::string_view&)>
constexpr Option::Value kText{
    [](std::string_view text, ClientOptions& to) {
      auto valid = kCheck(text);
      if (valid.empty()) to.*kField = text;
      return valid;
    },
    [](const Option& option, const ClientOptions& from) { return withValue(option, from.*kField); },
    copyField<kField>};

}  // namespace trainfs::client::option_values
