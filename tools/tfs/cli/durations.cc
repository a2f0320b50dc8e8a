#include "tfs/cli/durations.h"

#include <charconv>

namespace trainfs::tfs {
namespace {

struct Unit {
  char letter;
  uint64_t seconds;
};
constexpr Unit kUnits[] = {{'w', 604800}, {'d', 86400}, {'h', 3600}, {'m', 60}, {'s', 1}};

uint64_t secondsOf(char letter) {
  for (Unit unit : kUnits)
    if (unit.letter == letter) return unit.seconds;
  return 0;
}

}  // namespace

std::string formatDuration(uint64_t seconds) {
  std::string text;
  for (Unit unit : kUnits) {
    if (seconds >= unit.seconds) text += std::to_string(seconds / unit.seconds) + unit.letter;
    seconds %= unit.seconds;
  }
  return text.empty() ? "0s" : text;
}

bool parseDuration(const std::string& text, uint64_t& seconds) {
  bool onlyNumber = text.find_first_not_of("0123456789") == text.npos;
  std::string parts = onlyNumber ? text + 's' : text;
  const char* end = parts.data() + parts.size();
  seconds = 0;
  for (const char* part = parts.data(); part != end;) {
    uint64_t number = 0;
    auto [letter, error] = std::from_chars(part, end, number);
    uint64_t unit = error != std::errc() || letter == end ? 0 : secondsOf(*letter);
    if (unit == 0 || __builtin_mul_overflow(number, unit, &number) ||
        __builtin_add_overflow(seconds, number, &seconds))
      return false;
    part = letter + 1;
  }
  return true;
}

}  // namespace trainfs::tfs
