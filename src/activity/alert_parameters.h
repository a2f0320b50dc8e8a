// What the managers have told each receiver of alerts, as cluster parameters, so that the next
// manager can continue (docs/design/manager.md). Pure.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "trainfs/protocol/cluster_config.h"

namespace trainfs::activity {

// The name is alert.RECEIVER.SEVERITY.KIND.
inline constexpr std::string_view kAlertParameterPrefix = "alert.";
inline constexpr size_t kAlertParametersMax = 128, kAlertParameterBytesMax = 128;

inline bool isAlertParameter(const std::string& name) {
  return name.starts_with(kAlertParameterPrefix);
}

// In place of SEVERITY.KIND: the active manager's last alert to that receiver has failed.
inline constexpr const char* kFailingRecord = "delivery.failing";

// The label of the receiver, such as "slack 1". Empty for any other parameter.
inline std::string failingReceiverOf(const std::string& name) {
  if (!isAlertParameter(name)) return {};
  std::string label = name.substr(kAlertParameterPrefix.size());
  const size_t dot = label.find('.');
  if (dot == std::string::npos || label.substr(dot + 1) != kFailingRecord) return {};
  label.resize(dot);
  if (const size_t number = label.find_first_of("0123456789"); number != std::string::npos)
    label.insert(number, " ");
  return label;
}

// What is wrong with setting it, or an empty string.
inline std::string checkAlertParameter(const ClusterConfig& config, const std::string& name) {
  if (name.size() > kAlertParameterBytesMax || std::ranges::count(name, '.') != 3 ||
      name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_.") != std::string::npos)
    return "invalid name for the record of an alert";
  const auto others = std::ranges::count_if(config.parameters, [&](const Parameter& each) {
    return isAlertParameter(each.name) && each.name != name;
  });
  return std::cmp_less(others, kAlertParametersMax) ? "" : "too many alerts are recorded";
}

}  // namespace trainfs::activity
