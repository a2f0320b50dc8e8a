#include "trainfs/base/values.h"

#include <algorithm>
#include <array>
#include <charconv>

namespace trainfs {
namespace {

constexpr uint64_t kMicrosecondsPerSecond = 1'000'000;
constexpr uint64_t kMicrosecondsPerDay = 86400 * kMicrosecondsPerSecond;

struct TimeUnit {
  uint64_t microseconds;
  std::array<std::string_view, 5> names;
};
constexpr TimeUnit kTimeUnits[] = {
    {1, {"us", "usec"}},
    {1000, {"ms", "msec"}},
    {kMicrosecondsPerSecond, {"s", "sec", "secs", "second", "seconds"}},
    {60 * kMicrosecondsPerSecond, {"m", "min", "mins", "minute", "minutes"}},
    {3600 * kMicrosecondsPerSecond, {"h", "hr", "hrs", "hour", "hours"}},
    {kMicrosecondsPerDay, {"d", "day", "days"}},
    {7 * kMicrosecondsPerDay, {"w", "week", "weeks"}},
};

struct UnitRule {
  std::optional<uint64_t> (*parse)(std::string_view);
  uint64_t divisor;
  const char* name;
  const char* example;
};
// In the order of ValueUnit.
constexpr UnitRule kUnitRules[] = {
    {parseUnsigned, 1, "", ""},
    {parseMicroseconds, 1, "microseconds", "1ms"},
    {parseMicroseconds, kMicrosecondsPerSecond, "seconds", "30s or 10m"},
    {parseMicroseconds, kMicrosecondsPerDay, "days", "2w"},
    {parseSize, uint64_t{1} << 10, "KiB", "4M"},
    {parseSize, uint64_t{1} << 20, "MiB", "1G"},
    {parseSize, uint64_t{1} << 30, "GiB", "2T"},
};

// Removes the longest prefix that consists of `characters`, and returns it.
std::string_view takeRun(std::string_view& text, std::string_view characters) {
  const auto run = text.substr(0, text.find_first_not_of(characters));
  text.remove_prefix(run.size());
  return run;
}

std::optional<uint64_t> takeInteger(std::string_view& text) {
  const bool hexadecimal = text.starts_with("0x") || text.starts_with("0X");
  if (hexadecimal) text.remove_prefix(2);
  uint64_t value = 0;
  const auto [end, error] =
      std::from_chars(text.data(), text.data() + text.size(), value, hexadecimal ? 16 : 10);
  if (error != std::errc()) return std::nullopt;
  text.remove_prefix(end - text.data());
  return value;
}

// A number, and the letters that follow it.
struct Amount {
  uint64_t whole = 0;
  std::string_view decimals;
  std::string_view unit;

  // Rounds down. `factor` is at most 2^60.
  std::optional<uint64_t> times(uint64_t factor) const {
    uint64_t fraction = 0;
    for (size_t i = decimals.size(); i-- > 0;)
      fraction = (fraction + (decimals[i] - '0') * factor) / 10;
    uint64_t product = 0;
    if (__builtin_mul_overflow(whole, factor, &product) ||
        __builtin_add_overflow(product, fraction, &product))
      return std::nullopt;
    return product;
  }
};

std::optional<Amount> takeAmount(std::string_view& text) {
  const auto whole = takeInteger(text);
  if (!whole) return std::nullopt;
  Amount amount{.whole = *whole};
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    amount.decimals = takeRun(text, "0123456789");
    if (amount.decimals.empty()) return std::nullopt;
  }
  takeRun(text, " ");
  amount.unit = takeRun(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ");
  takeRun(text, " ");
  return amount;
}

// "M" is refused, because systemd and others read it as months.
std::optional<uint64_t> microsecondsOf(const Amount& amount) {
  if (amount.unit.empty() || amount.unit == "M") return std::nullopt;
  const auto name = lowerCase(amount.unit);
  for (const auto& unit : kTimeUnits)
    if (std::ranges::find(unit.names, name) != unit.names.end())
      return amount.times(unit.microseconds);
  return std::nullopt;
}

}  // namespace

std::string lowerCase(std::string_view text) {
  std::string lower(text);
  for (char& letter : lower)
    if (letter >= 'A' && letter <= 'Z') letter += 'a' - 'A';
  return lower;
}

std::optional<bool> parseBoolean(std::string_view text) {
  const auto word = lowerCase(text);
  if (word == "on" || word == "yes" || word == "true" || word == "1") return true;
  if (word == "off" || word == "no" || word == "false" || word == "0") return false;
  return std::nullopt;
}

std::optional<uint64_t> parseUnsigned(std::string_view text) {
  takeRun(text, " \t");
  if (text.starts_with('+')) text.remove_prefix(1);
  const auto value = takeInteger(text);
  takeRun(text, " \t");
  return text.empty() ? value : std::nullopt;
}

std::optional<uint64_t> parseSize(std::string_view text) {
  const auto amount = takeAmount(text);
  if (!amount || !text.empty()) return std::nullopt;
  if (amount->unit.empty()) return amount->whole;
  const auto unit = lowerCase(amount->unit);
  const size_t power = std::string_view("kmgtpe").find(unit[0]);
  const auto rest = std::string_view(unit).substr(1);
  if (power == std::string_view::npos) return std::nullopt;
  if (!rest.empty() && rest != "b" && rest != "i" && rest != "ib") return std::nullopt;
  return amount->times(uint64_t{1} << (10 * (power + 1)));
}

std::optional<uint64_t> parseMicroseconds(std::string_view text) {
  uint64_t total = 0;
  do {
    const auto amount = takeAmount(text);
    const auto part = amount ? microsecondsOf(*amount) : std::nullopt;
    if (!part || __builtin_add_overflow(total, *part, &total)) return std::nullopt;
  } while (!text.empty());
  return total;
}

std::optional<uint64_t> parseQuantity(std::string_view text, ValueUnit unit) {
  if (const auto plain = parseUnsigned(text)) return plain;
  // parseSize() would take "2048.0" for bytes.
  auto rest = text;
  if (const auto first = takeAmount(rest); !first || first->unit.empty()) return std::nullopt;
  const auto& rule = kUnitRules[static_cast<size_t>(unit)];
  const auto value = rule.parse(text);
  if (!value || *value % rule.divisor != 0) return std::nullopt;
  return *value / rule.divisor;
}

std::optional<uint64_t> ValueRange::parse(std::string_view text) const {
  const auto value = parseQuantity(text, unit);
  return value && *value >= least && *value <= most ? value : std::nullopt;
}

std::string ValueRange::describe() const {
  const auto range = " from " + std::to_string(least) + " to " + std::to_string(most);
  if (unit == ValueUnit::kNone) return "an integer" + range;
  const auto& rule = kUnitRules[static_cast<size_t>(unit)];
  return std::string("a whole number of ") + rule.name + range + " (units work, as in " +
         rule.example + ")";
}

}  // namespace trainfs
