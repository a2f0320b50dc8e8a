// Prints the tiering rules in the form that rule_file.cc reads.
#include <array>
#include <charconv>
#include <cmath>

#include "tiering/rule_file.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tiering {
namespace {

// Patterns and pool names have no control characters.
std::string tomlString(const std::string& text) {
  std::string result = "\"";
  for (const char byte : text) {
    if (byte == '"' || byte == '\\') result += '\\';
    result += byte;
  }
  return result + '"';
}

std::string tomlList(const std::vector<std::string>& texts) {
  if (texts.size() == 1) return tomlString(texts.front());
  std::string list;
  for (const auto& text : texts) list += (list.empty() ? "[" : ", ") + tomlString(text);
  return list + "]";
}

std::string tomlNumber(double number) {
  std::array<char, 32> text{};
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), number).ptr};
}

std::string tomlSize(uint64_t bytes) {
  std::string unit;
  for (const char larger : {'K', 'M', 'G', 'T'}) {
    if (bytes == 0 || bytes % kKiB != 0) break;
    bytes /= kKiB;
    unit = larger;
  }
  return tomlString(std::to_string(bytes) + unit);
}

std::string tomlDuration(double hours) {
  if (hours == std::floor(hours)) return tomlString(std::to_string(std::llround(hours)) + "h");
  const auto microseconds = std::llround(hours * 3.6e9);
  const bool inSeconds = microseconds % 1'000'000 == 0;
  return tomlString(inSeconds ? std::to_string(microseconds / 1'000'000) + "s"
                              : std::to_string(microseconds) + "us");
}

}  // namespace

std::string formatRuleFile(const RuleFile& file) {
  std::string text = "[tiers]\n";
  const auto add = [&](const std::string& key, const std::string& value) {
    text += key + " = " + value + "\n";
  };
  for (const Tier tier : kTiers) {
    std::vector<std::string> pools;
    for (const PoolTier& each : file.tiers)
      if (each.tier == tier) pools.push_back(each.pool);
    if (!pools.empty()) add(nameOf(tier), tomlList(pools));
  }
  const Policy& policy = file.rules.policy;
  text += "\n[policy]\n";
  add("new_files", tomlString(file.rules.newFiles ? nameOf(*file.rules.newFiles) : "any"));
  add("promote_above", tomlNumber(policy.promoteAbove));
  add("demote_below", tomlNumber(policy.demoteBelow));
  add("high_watermark", std::to_string(policy.highWatermark));
  add("low_watermark", std::to_string(policy.lowWatermark));
  add("small_file", tomlSize(policy.smallFileBytes));
  add("large_file", tomlSize(policy.largeFileBytes));
  add("min_age", tomlDuration(policy.minAgeHours));
  for (const Rule& rule : file.rules.rules) {
    text += "\n[[rule]]\n";
    if (!rule.paths.empty()) add("path", tomlList(rule.paths));
    if (!rule.names.empty()) add("name", tomlList(rule.names));
    if (rule.ignoreCase) add("ignore_case", "true");
    if (rule.minBytes != 0) add("min_size", tomlSize(rule.minBytes));
    if (rule.maxBytes != kAnySize) add("max_size", tomlSize(rule.maxBytes));
    add("tier", tomlString(nameOf(rule.tier)));
    if (rule.pin) add("pin", "true");
    if (rule.parity) add("parity", tomlString(codeName(rule.parity)));
  }
  return text;
}

}  // namespace trainfs::tiering
