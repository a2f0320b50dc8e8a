#include "tiering/rules.h"

#include <algorithm>
#include <bit>

#include "trainfs/base/codec.h"
#include "trainfs/base/values.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tiering {
namespace {

constexpr uint8_t kRulesVersion = 1, kRulesVersionWithParity = 2;

std::string checkPattern(std::string_view pattern) {
  if (pattern.empty()) return "has an empty pattern";
  if (pattern.size() > kPatternBytesMax)
    return "has a pattern of more than " + std::to_string(kPatternBytesMax) + " bytes";
  if (std::ranges::any_of(pattern, [](unsigned char byte) { return byte < ' ' || byte == 0x7f; }))
    return "has a pattern with a control character";
  if (pattern.front() == ' ' || pattern.back() == ' ')
    return "has a pattern that begins or ends with a space; remove it, or write [ ]";
  const size_t brace = pattern.find('{');
  if (brace != std::string_view::npos && (brace == 0 || pattern[brace - 1] != '\\'))
    return R"(has a pattern with '{'; write alternatives as a list: ["*.jpg", "*.png"])";
  return {};
}

void putPatterns(Writer& writer, const std::vector<std::string>& patterns) {
  writer.put(static_cast<uint16_t>(patterns.size()));
  for (const auto& pattern : patterns) writer.putString(pattern);
}

std::vector<std::string> getPatterns(Reader& reader, std::string (*check)(std::string_view)) {
  const size_t count = reader.get<uint16_t>();
  if (count > kPatternsPerKeyMax) reader.fail();
  std::vector<std::string> patterns;
  while (reader.ok() && patterns.size() < count)
    if (!check(patterns.emplace_back(reader.getString(kPatternBytesMax))).empty()) reader.fail();
  return patterns;
}

Rule getRule(Reader& reader, bool withParity) {
  Rule rule;
  rule.paths = getPatterns(reader, checkPathPattern);
  rule.names = getPatterns(reader, checkNamePattern);
  rule.minBytes = reader.get<uint64_t>();
  rule.maxBytes = reader.get<uint64_t>();
  rule.ignoreCase = reader.get<uint8_t>() != 0;
  const auto tier = tierFromNumber(reader.get<uint8_t>());
  rule.tier = tier.value_or(Tier::kWarm);
  rule.pin = reader.get<uint8_t>() != 0;
  if (withParity) {
    rule.parity.data = reader.get<uint8_t>();
    rule.parity.parity = reader.get<uint8_t>();
    if (rule.parity && !isOffered(rule.parity)) reader.fail();
  }
  if (!tier || rule.minBytes > rule.maxBytes) reader.fail();
  return rule;
}

// Every comparison is false for a NaN.
bool isValid(const Policy& policy) {
  return policy.demoteBelow >= 0 && policy.demoteBelow < policy.promoteAbove &&
         policy.promoteAbove <= kRateMax && policy.lowWatermark > 0 &&
         policy.lowWatermark < policy.highWatermark && policy.highWatermark <= 100 &&
         policy.smallFileBytes < policy.largeFileBytes && policy.minAgeHours >= 0 &&
         policy.minAgeHours <= kAgeHoursMax;
}

}  // namespace

const char* nameOf(Tier tier) {
  return PerTier<const char*>{"hot", "warm", "cold"}[indexOf(tier)];
}

std::optional<Tier> parseTier(std::string_view name) {
  for (const Tier tier : kTiers)
    if (lowerCase(name) == nameOf(tier)) return tier;
  return std::nullopt;
}

std::optional<Tier> tierFromNumber(uint8_t number) {
  if (number == 0 || number > kTiers.size()) return std::nullopt;
  return static_cast<Tier>(number);
}

uint8_t numberOf(std::optional<Tier> tier) {
  return tier ? static_cast<uint8_t>(*tier) : 0;
}

std::string checkNamePattern(std::string_view pattern) {
  if (pattern.find('/') != std::string_view::npos)
    return "has a pattern with '/'; use the key 'path' for directories";
  for (const char* separator : {",*", ", *", " *.", ";*", "|*"})
    if (pattern.starts_with('*') && pattern.find(separator) != std::string_view::npos)
      return R"(has several patterns in one string; write them as a list: ["*.jpg", "*.png"])";
  return checkPattern(pattern);
}

std::string checkPathPattern(std::string_view pattern) {
  const std::string padded = "/" + std::string(pattern) + "/";
  if (padded.find("/../") != std::string::npos)
    return "has a path with '..'; give it from the root of the file system";
  if (static_cast<size_t>(std::ranges::count(pattern, '/')) >= kPatternDepthMax)
    return "has a path of " + std::to_string(kPatternDepthMax) + " or more levels";
  return checkPattern(pattern);
}

bool hasParityRules(const Rules& rules) {
  return std::ranges::any_of(rules.rules,
                             [](const Rule& rule) { return static_cast<bool>(rule.parity); });
}

std::string encodeRules(const Rules& rules) {
  const Policy& policy = rules.policy;
  Writer writer;
  const bool withParity = hasParityRules(rules);
  writer.put(withParity ? kRulesVersionWithParity : kRulesVersion);
  writer.put<uint8_t>(std::ranges::any_of(rules.rules, &Rule::hasSize) ? 1 : 0);
  writer.put(rules.trackedSinceMs).put(numberOf(rules.newFiles));
  for (const double number : {policy.promoteAbove, policy.demoteBelow, policy.minAgeHours})
    writer.put(std::bit_cast<uint64_t>(number));
  writer.put(policy.highWatermark).put(policy.lowWatermark);
  writer.put(policy.smallFileBytes).put(policy.largeFileBytes);
  writer.put(static_cast<uint16_t>(rules.rules.size()));
  for (const Rule& rule : rules.rules) {
    putPatterns(writer, rule.paths);
    putPatterns(writer, rule.names);
    writer.put(rule.minBytes).put(rule.maxBytes).put<uint8_t>(rule.ignoreCase ? 1 : 0);
    writer.put(numberOf(rule.tier)).put<uint8_t>(rule.pin ? 1 : 0);
    if (withParity) writer.put(rule.parity.data).put(rule.parity.parity);
  }
  return writer.take();
}

std::optional<Rules> decodeRules(std::string_view record) {
  Rules rules;
  if (record.empty()) return rules;
  if (record.size() > kTierRulesBytesMax) return std::nullopt;
  Policy& policy = rules.policy;
  Reader reader(record);
  const bool withParity = reader.get<uint8_t>() == kRulesVersionWithParity;
  reader.get<uint8_t>();  // the comparison below checks the version and the flag
  rules.trackedSinceMs = reader.get<int64_t>();
  rules.newFiles = tierFromNumber(reader.get<uint8_t>());
  for (double* number : {&policy.promoteAbove, &policy.demoteBelow, &policy.minAgeHours})
    *number = std::bit_cast<double>(reader.get<uint64_t>());
  policy.highWatermark = reader.get<uint8_t>();
  policy.lowWatermark = reader.get<uint8_t>();
  policy.smallFileBytes = reader.get<uint64_t>();
  policy.largeFileBytes = reader.get<uint64_t>();
  const size_t count = reader.get<uint16_t>();
  if (count > kRulesMax) return std::nullopt;
  while (reader.ok() && rules.rules.size() < count)
    rules.rules.push_back(getRule(reader, withParity));
  if (!reader.finished() || !isValid(policy) || encodeRules(rules) != record) return std::nullopt;
  return rules;
}

}  // namespace trainfs::tiering
