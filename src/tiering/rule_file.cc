#include "tiering/rule_file.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <initializer_list>
#include <map>
#include <stdexcept>

#include "base/toml_error.h"
#include "striping/layout.h"
#include "striping/pools.h"
#include "tiering/parity_rule.h"
#include "trainfs/base/stable_sort.h"
#include "trainfs/base/values.h"

namespace trainfs::tiering {
namespace {

constexpr double kMicrosecondsPerHour = 3.6e9;

// A key and its value. The parser throws WrongEntry at the first error.
struct Entry {
  std::string key;
  const toml::node* value = nullptr;
  size_t line = 0;
};
struct WrongEntry {
  Entry entry;
  std::string what;
};
using Entries = std::map<std::string, Entry>;

[[noreturn]] void reject(const Entry& entry, std::string what) {
  throw WrongEntry{entry, std::move(what)};
}

// Letter case does not matter in keys, and '-' stands for '_'.
Entries entriesOf(const toml::table& table, std::initializer_list<std::string_view> known) {
  Entries entries;
  for (const auto& [key, value] : table) {
    const Entry entry{std::string(key.str()), &value, key.source().begin.line};
    auto name = lowerCase(entry.key);
    std::ranges::replace(name, '-', '_');
    if (std::ranges::find(known, name) == known.end()) {
      std::string list;
      for (const auto each : known) list.append(list.empty() ? "" : ", ").append(each);
      reject(entry, "is unknown here; expected one of: " + list);
    }
    if (!entries.emplace(name, entry).second) reject(entry, "is given twice");
  }
  return entries;
}

const Entry* find(const Entries& entries, const char* key) {
  const auto found = entries.find(key);
  return found == entries.end() ? nullptr : &found->second;
}

// For an error about two keys, of which at least one is present.
const Entry& laterOf(const Entries& entries, const char* one, const char* other) {
  const Entry *first = find(entries, one), *second = find(entries, other);
  return second == nullptr || (first != nullptr && first->line > second->line) ? *first : *second;
}

const toml::table& tableOf(const Entry& entry) {
  if (!entry.value->is_table()) reject(entry, "must be a section: write [" + entry.key + "]");
  return *entry.value->as_table();
}

std::string textOf(const Entry& entry) {
  if (const auto* number = entry.value->as_integer()) return std::to_string(number->get());
  return entry.value->value_or(std::string());
}

// One value, or a list of them. Each entry has the line of its element.
std::vector<Entry> elementsOf(const Entry& entry) {
  const auto* list = entry.value->as_array();
  if (list == nullptr) return {entry};
  std::vector<Entry> elements;
  for (const auto& each : *list) elements.push_back({entry.key, &each, each.source().begin.line});
  return elements;
}

std::vector<Entry> stringsOf(const Entry& entry) {
  auto strings = elementsOf(entry);
  for (const Entry& each : strings)
    if (!each.value->is_string()) reject(each, "must be a string in quotes, or a list of them");
  return strings;
}

std::vector<std::string> patternsOf(const Entry& entry, std::string (*check)(std::string_view)) {
  std::vector<std::string> patterns;
  for (const Entry& each : stringsOf(entry))
    if (auto wrong = check(patterns.emplace_back(textOf(each))); !wrong.empty())
      reject(each, std::move(wrong));
  if (patterns.empty() || patterns.size() > kPatternsPerKeyMax)
    reject(entry, "must have 1 to " + std::to_string(kPatternsPerKeyMax) + " patterns");
  return patterns;
}

uint64_t sizeOf(const Entry& entry) {
  const auto bytes = parseSize(textOf(entry));
  if (!bytes || *bytes > kFileBytesMax) reject(entry, R"(must be a size such as "16M" or "1.5G")");
  return *bytes;
}

bool booleanOf(const Entry& entry) {
  if (const auto* value = entry.value->as_boolean()) return value->get();
  const auto value = parseBoolean(textOf(entry));
  if (!value) reject(entry, "must be true or false");
  return *value;
}

// NaN if it is not a number. A string may end with `unit`.
double numberIn(const Entry& entry, std::string_view unit) {
  if (const auto* number = entry.value->as_floating_point()) return number->get();
  auto text = textOf(entry);
  std::erase(text, ' ');
  if (text.ends_with(unit)) text.resize(text.size() - unit.size());
  double number = NAN;
  const char* end = text.data() + text.size();
  return std::from_chars(text.data(), end, number).ptr == end ? number : NAN;
}

double rateOf(const Entry& entry) {
  const double rate = numberIn(entry, "/h");
  if (std::isnan(rate) || rate < 0 || rate > kRateMax)
    reject(entry, "must be a number of reads per hour, such as 10 or 0.1");
  return rate;
}

uint8_t percentOf(const Entry& entry) {
  const double percent = numberIn(entry, "%");
  if (percent < 1 || percent > 100 || percent != std::floor(percent))
    reject(entry, "must be a whole percentage from 1 to 100, such as 85");
  return static_cast<uint8_t>(percent);
}

double hoursOf(const Entry& entry) {
  const auto text = textOf(entry);
  const auto microseconds = text == "0" ? 0 : parseMicroseconds(text);
  if (!microseconds || *microseconds / kMicrosecondsPerHour > kAgeHoursMax)
    reject(entry, R"(must be a duration with a unit, such as "24h" or "7d")");
  return *microseconds / kMicrosecondsPerHour;
}

ParityCode parityOf(const Entry& entry) {
  const auto code = parseCodeChoice(textOf(entry));
  if (!code) reject(entry, R"(must be "4+2", "6+3" or "none")");
  return *code;
}

bool hasTier(const RuleFile& file, Tier tier) {
  return std::ranges::count(file.tiers, tier, &PoolTier::tier) != 0;
}

Tier tierOf(const Entry& entry, const RuleFile& file, const std::string& choices) {
  const auto tier = parseTier(textOf(entry));
  if (!tier) reject(entry, "must be " + choices);
  if (!hasTier(file, *tier))
    reject(entry,
           std::string("names the ") + nameOf(*tier) + " tier, which has no pool in [tiers]");
  return *tier;
}

void readTiers(const Entry& section, const std::vector<Pool>* pools, RuleFile& file) {
  std::vector<std::pair<Entry, Tier>> named;
  for (const auto& [name, entry] : entriesOf(tableOf(section), {"hot", "warm", "cold"}))
    for (const Entry& each : stringsOf(entry)) named.emplace_back(each, *parseTier(name));
  stableSort(named, {}, [](const auto& each) { return each.first.line; });
  for (const auto& [entry, tier] : named) {
    PoolTier added{textOf(entry), tier};
    auto wrong = added.pool.empty() ? "pool name is empty" : striping::checkPoolName(added.pool);
    if (wrong.empty() && std::ranges::count(file.tiers, added.pool, &PoolTier::pool) != 0)
      wrong = "pool '" + added.pool + "' has a tier already";
    if (wrong.empty() && pools != nullptr) wrong = checkPoolTier(added, file.tiers, *pools);
    if (!wrong.empty()) reject(entry, "is invalid: " + wrong);
    file.tiers.push_back(std::move(added));
  }
  if (file.tiers.empty()) reject(section, R"(names no pool; add a line such as hot = "nvme")");
  std::ranges::sort(file.tiers, {}, &PoolTier::pool);
  // With a single tier, the other OSTs are the main storage.
  if (hasTier(file, Tier::kHot) && hasTier(file, Tier::kCold)) file.rules.newFiles = Tier::kHot;
  if (hasTier(file, Tier::kWarm)) file.rules.newFiles = Tier::kWarm;
}

void readPolicy(const Entry& section, RuleFile& file) {
  const auto keys =
      entriesOf(tableOf(section), {"new_files", "promote_above", "demote_below", "high_watermark",
                                   "low_watermark", "small_file", "large_file", "min_age"});
  Policy& policy = file.rules.policy;
  if (const auto* entry = find(keys, "new_files")) {
    file.rules.newFiles.reset();
    if (lowerCase(textOf(*entry)) != "any")
      file.rules.newFiles = tierOf(*entry, file, R"("hot", "warm", "cold" or "any")");
  }
  if (const auto* entry = find(keys, "promote_above")) policy.promoteAbove = rateOf(*entry);
  if (const auto* entry = find(keys, "demote_below")) policy.demoteBelow = rateOf(*entry);
  if (const auto* entry = find(keys, "high_watermark")) policy.highWatermark = percentOf(*entry);
  if (const auto* entry = find(keys, "low_watermark")) policy.lowWatermark = percentOf(*entry);
  if (const auto* entry = find(keys, "small_file")) policy.smallFileBytes = sizeOf(*entry);
  if (const auto* entry = find(keys, "large_file")) policy.largeFileBytes = sizeOf(*entry);
  if (const auto* entry = find(keys, "min_age")) policy.minAgeHours = hoursOf(*entry);
  const auto requireBelow = [&](bool isBelow, const char* lower, const char* higher,
                                const std::string& defaults) {
    if (isBelow) return;
    reject(laterOf(keys, lower, higher), std::string("is invalid: ") + lower + " must be below " +
                                             higher + " (the defaults are " + defaults + ")");
  };
  requireBelow(policy.demoteBelow < policy.promoteAbove, "demote_below", "promote_above",
               "0.1 and 10");
  requireBelow(policy.lowWatermark < policy.highWatermark, "low_watermark", "high_watermark",
               "75 and 85");
  requireBelow(policy.smallFileBytes < policy.largeFileBytes, "small_file", "large_file",
               "16M and 10G");
}

Rule readRule(const Entry& section, const RuleFile& file) {
  if (!section.value->is_table()) reject(section, "must be a section: write [[rule]]");
  const auto keys = entriesOf(*section.value->as_table(), {"path", "name", "min_size", "max_size",
                                                           "ignore_case", "tier", "pin", "parity"});
  Rule rule;
  if (const auto* entry = find(keys, "path")) rule.paths = patternsOf(*entry, checkPathPattern);
  if (const auto* entry = find(keys, "name")) rule.names = patternsOf(*entry, checkNamePattern);
  if (const auto* entry = find(keys, "min_size")) rule.minBytes = sizeOf(*entry);
  if (const auto* entry = find(keys, "max_size")) rule.maxBytes = sizeOf(*entry);
  if (const auto* entry = find(keys, "ignore_case")) rule.ignoreCase = booleanOf(*entry);
  if (const auto* entry = find(keys, "pin")) rule.pin = booleanOf(*entry);
  if (const auto* entry = find(keys, "parity")) rule.parity = parityOf(*entry);
  if (rule.minBytes > rule.maxBytes)
    reject(laterOf(keys, "min_size", "max_size"), "is invalid: min_size is above max_size");
  const auto* tier = find(keys, "tier");
  if (tier == nullptr) reject({"tier", nullptr, section.line}, "is missing from this rule");
  rule.tier = tierOf(*tier, file, R"("hot", "warm" or "cold")");
  return rule;
}

void readRules(const Entry& entry, RuleFile& file) {
  for (const Entry& section : elementsOf(entry)) {
    if (file.rules.rules.size() == kRulesMax)
      reject(section, "occurs more than " + std::to_string(kRulesMax) + " times");
    file.rules.rules.push_back(readRule(section, file));
    if (encodeRules(file.rules).size() > kTierRulesBytesMax)
      reject(section, "makes the rules larger than 64 KiB; use fewer or shorter patterns");
  }
}

}  // namespace

ParsedRuleFile parseRuleFile(const std::string& path, std::string_view content,
                             const std::vector<Pool>* pools) {
  if (content.starts_with("\xff\xfe") || content.starts_with("\xfe\xff"))
    return {.error = path + ":1: the file is in UTF-16; save it as UTF-8"};
  toml::table root;
  try {
    root = toml::parse(content, path);
    const auto sections = entriesOf(root, {"tiers", "policy", "rule"});
    const auto* tiers = find(sections, "tiers");
    if (tiers == nullptr)
      reject({"tiers", nullptr, 1}, R"(is missing; begin with [tiers] and a line hot = "POOL")");
    RuleFile file;
    readTiers(*tiers, pools, file);
    if (const auto* policy = find(sections, "policy")) readPolicy(*policy, file);
    if (const auto* rules = find(sections, "rule")) readRules(*rules, file);
    return {.file = std::move(file)};
  } catch (const toml::parse_error& error) {
    return {.error = parseErrorText(path, content, error)};
  } catch (const WrongEntry& wrong) {
    return {.error = wrongKey(path, wrong.entry.line, wrong.entry.key, wrong.what)};
  }
}

std::string checkPoolTier(const PoolTier& added, const std::vector<PoolTier>& tiers,
                          const std::vector<Pool>& pools) {
  const Pool* pool = striping::findPool(pools, added.pool);
  if (pool == nullptr) return "there is no pool '" + added.pool + "'; see `tfs pool list`";
  if (pool->osts.empty()) return "pool '" + added.pool + "' has no OSTs; see `tfs pool add`";
  for (const PoolTier& each : tiers) {
    const Pool* other = striping::findPool(pools, each.pool);
    if (each.tier == added.tier || other == nullptr) continue;
    for (const uint32_t ost : pool->osts)
      if (std::ranges::binary_search(other->osts, ost))
        return "OST " + std::to_string(ost) + " of pool '" + added.pool + "' is also in the " +
               nameOf(each.tier) + " pool '" + each.pool + "'";
  }
  return {};
}

}  // namespace trainfs::tiering
