// The limits of `tfs qos`. Each rate is a parameter of the cluster configuration, named
// limit.SCOPE.RESOURCE.PATTERN, which older programs store and pass on unchanged. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/protocol/cluster_config.h"

namespace trainfs::activity {

enum class Scope : uint8_t { kJob, kUser, kClient };  // the numbers are sent
inline constexpr std::array<const char*, 3> kScopeNames = {"job", "user", "client"};

enum Resource : uint8_t { kBytes, kOperations, kResources };
inline constexpr std::array<const char*, kResources> kResourceNames = {"bytes", "ops"};
using Rates = std::array<uint64_t, kResources>;  // per second; 0: no limit

inline constexpr Rates kRatesMin = {64 << 10, 1};
inline constexpr Rates kRatesMax = {uint64_t{1} << 50, 1'000'000'000};
inline constexpr size_t kLimitParametersMax = 512, kPatternBytesMax = 200;

// It applies to each subject that the pattern matches, separately. A user is a decimal uid.
struct LimitRule {
  Scope scope = Scope::kJob;
  std::string pattern;
  Rates rates = {};
  bool operator==(const LimitRule&) const = default;
};

std::string limitParameter(Scope scope, Resource resource, std::string_view pattern);
bool isLimitParameter(std::string_view name);
// What is wrong with setting such a parameter, or an empty string.
std::string checkLimitParameter(const ClusterConfig& config, const std::string& name,
                                uint64_t value);

// By scope and pattern. Parameters that are malformed are left out.
std::vector<LimitRule> limitRules(const ClusterConfig& config);

// Each rate comes from the rule that names the subject, or else from the longest pattern that
// matches it. Only `*` and `?` are special. The user pattern `*` does not match root.
Rates limitOf(const std::vector<LimitRule>& rules, Scope scope, std::string_view subject);

}  // namespace trainfs::activity
