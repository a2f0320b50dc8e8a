#include "admin/output/durations.h"

#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

struct Unit {
  char letter;
  uint64_t seconds;
};
constexpr Unit kUnits[] = {{'w', 604800}, {'d', 86400}, {'h', 3600}, {'m', 60}, {'s', 1}};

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
  auto parsed = parseQuantity(text, ValueUnit::kSeconds);
  if (parsed) seconds = *parsed;
  return parsed.has_value();
}

}  // namespace trainfs::tfs
