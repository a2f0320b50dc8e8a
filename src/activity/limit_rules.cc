#include "activity/limit_rules.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>

#include "base/escape.h"

namespace trainfs::activity {
namespace {

constexpr std::string_view kLimitPrefix = "limit.";

struct LimitName {
  Scope scope;
  Resource resource;
  std::string pattern;
};

std::optional<LimitName> parseLimitName(std::string_view name) {
  for (const Scope scope : {Scope::kJob, Scope::kUser, Scope::kClient})
    for (const Resource resource : {kBytes, kOperations})
      if (const auto start = limitParameter(scope, resource, ""); name.starts_with(start))
        return LimitName{scope, resource, std::string(name.substr(start.size()))};
  return std::nullopt;
}

// fnmatch() would take the brackets and backslashes in job names for syntax.
bool matchesPattern(std::string_view pattern, std::string_view text) {
  size_t at = 0, star = std::string_view::npos, resume = 0;
  for (size_t next = 0; next < text.size();) {
    if (at < pattern.size() && pattern[at] == '*') {
      star = at++;
      resume = next;
    } else if (at < pattern.size() && (pattern[at] == '?' || pattern[at] == text[next])) {
      ++at;
      ++next;
    } else if (star != std::string_view::npos) {
      at = star + 1;
      next = ++resume;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*', at) == std::string_view::npos;
}

}  // namespace

std::string limitParameter(Scope scope, Resource resource, std::string_view pattern) {
  return fmt::format("{}{}.{}.{}", kLimitPrefix, kScopeNames.at(static_cast<size_t>(scope)),
                     kResourceNames.at(resource), pattern);
}

bool isLimitParameter(std::string_view name) {
  return name.starts_with(kLimitPrefix);
}

std::string checkLimitParameter(const ClusterConfig& config, const std::string& name,
                                uint64_t value) {
  const auto parsed = parseLimitName(name);
  if (!parsed) return "unknown kind of limit";
  const auto& [scope, resource, pattern] = *parsed;
  if (pattern.empty() || pattern.size() > kPatternBytesMax ||
      safePrefixBytes(pattern) != pattern.size())
    return fmt::format("the name must be 1 to {} bytes of UTF-8 without control characters",
                       kPatternBytesMax);
  if (scope == Scope::kUser && pattern != "*" &&
      pattern.find_first_not_of("0123456789") != std::string::npos)
    return "a user must be a uid or *";
  if (value < kRatesMin[resource] || value > kRatesMax[resource])
    return fmt::format("the limit must be {} to {} {} per second", kRatesMin[resource],
                       kRatesMax[resource], resource == kBytes ? "bytes" : "operations");
  const size_t others = std::ranges::count_if(config.parameters, [&](const Parameter& each) {
    return isLimitParameter(each.name) && each.name != name;
  });
  if (others < kLimitParametersMax) return {};
  return fmt::format("there are {} limits already; remove some with `tfs qos clear`", others);
}

std::vector<LimitRule> limitRules(const ClusterConfig& config) {
  std::map<std::pair<Scope, std::string>, Rates> all;
  for (const auto& parameter : config.parameters)
    if (const auto name = parseLimitName(parameter.name))
      all[{name->scope, name->pattern}][name->resource] = parameter.value;
  std::vector<LimitRule> rules;
  for (const auto& [key, rates] : all) rules.push_back({key.first, key.second, rates});
  return rules;
}

Rates limitOf(const std::vector<LimitRule>& rules, Scope scope, std::string_view subject) {
  Rates rates{};
  std::array<size_t, kResources> best{};
  for (const auto& rule : rules) {
    if (rule.scope != scope || !matchesPattern(rule.pattern, subject)) continue;
    const bool isExact = rule.pattern == subject;
    if (!isExact && scope == Scope::kUser && subject == "0") continue;
    const size_t rank = isExact ? SIZE_MAX : rule.pattern.size();
    for (const Resource resource : {kBytes, kOperations}) {
      if (rule.rates[resource] == 0 || rank <= best[resource]) continue;
      best[resource] = rank;
      rates[resource] = rule.rates[resource];
    }
  }
  return rates;
}

}  // namespace trainfs::activity
