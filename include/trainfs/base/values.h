// Booleans, numbers, sizes and durations as people type them in options and configuration files.
// Each parser returns nothing if the text is malformed or the value overflows. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace trainfs {

// ASCII only, whatever the locale.
std::string lowerCase(std::string_view text);

// on/off, yes/no, true/false or 1/0, in any letter case.
std::optional<bool> parseBoolean(std::string_view text);
inline constexpr const char* kBooleanForms = "true or false (also on/off, yes/no, 1/0)";

// Decimal, or hexadecimal after "0x". A leading zero never means octal.
std::optional<uint64_t> parseUnsigned(std::string_view text);

// Bytes: "65536", "0x10000", "4M", "4MB", "4 MiB", "1.5g". All units are powers of 1,024.
std::optional<uint64_t> parseSize(std::string_view text);

// Microseconds: "90s", "1.5h", "1w2d", "10 min". Every number needs a unit.
std::optional<uint64_t> parseMicroseconds(std::string_view text);

// What a number without a unit means for one option.
enum class ValueUnit { kNone, kMicroseconds, kSeconds, kDays, kKibibytes, kMebibytes, kGibibytes };

// A number of `unit`, or a size or duration that is a whole multiple of it. Never rounds.
std::optional<uint64_t> parseQuantity(std::string_view text, ValueUnit unit);

// The values that one option accepts.
struct ValueRange {
  uint64_t least = 0;
  uint64_t most = 0;
  ValueUnit unit = ValueUnit::kNone;

  std::optional<uint64_t> parse(std::string_view text) const;
  // Completes "must be ...".
  std::string describe() const;
};

}  // namespace trainfs
