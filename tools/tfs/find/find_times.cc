#include "tfs/find/find_times.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <map>
#include <string_view>
#include <tuple>

namespace trainfs::tfs {
namespace {

constexpr int64_t kDaySeconds = 86400;

struct Age {
  int64_t seconds = 0;
  int64_t unitSeconds = INT64_MAX;  // the smallest that occurs
};

// "3" (days), "10m" or "8h20m".
std::optional<Age> parseAge(const std::string& text) {
  static const std::map<char, int64_t> kUnits = {{'s', 1},
                                                 {'m', 60},
                                                 {'h', 3600},
                                                 {'d', kDaySeconds},
                                                 {'w', 7 * kDaySeconds},
                                                 {'y', 365 * kDaySeconds}};
  Age age;
  for (size_t at = 0; at < text.size() || at == 0;) {
    const size_t letter = std::min(text.find_first_of("smhdwy", at), text.size());
    if (letter == text.size() && at != 0) return std::nullopt;  // "1h30" is ambiguous
    const int64_t unit = letter == text.size() ? kDaySeconds : kUnits.at(text[letter]);
    const auto count = parseFindNumber(text.substr(at, letter - at));
    if (!count || *count > UINT32_MAX || unit >= age.unitSeconds) return std::nullopt;
    age = {age.seconds + static_cast<int64_t>(*count) * unit, unit};
    at = letter + 1;
  }
  return age;
}

// Whole units count, as for find and lfs: 36 hours are 1 day.
MakeTest ageTest(char letter) {
  return [letter](std::string value, const FindContext& context) -> Test {
    const char sign = takeSign(value);
    const auto wanted = parseAge(value);
    if (!wanted) return nullptr;
    const int64_t newest = context.now - wanted->seconds, oldest = newest - wanted->unitSeconds;
    return [=](const Candidate& file) -> std::optional<bool> {
      const auto time = timeOf(file, letter);
      if (!time) return std::nullopt;
      if (sign == '+') return time->tv_sec <= oldest;
      if (sign == '-') return time->tv_sec > newest;
      return time->tv_sec > oldest && time->tv_sec <= newest;
    };
  };
}

// Sets errno if there is none.
std::optional<timespec> timeOfReference(const std::string& path, char letter) {
  struct statx status{};
  if (statx(AT_FDCWD, path.c_str(), 0, STATX_BASIC_STATS | STATX_BTIME, &status) != 0)
    return std::nullopt;
  if (letter == 'b' && (status.stx_mask & STATX_BTIME) == 0) {
    errno = EOPNOTSUPP;
    return std::nullopt;
  }
  const statx_timestamp time = letter == 'a'   ? status.stx_atime
                               : letter == 'b' ? status.stx_btime
                               : letter == 'c' ? status.stx_ctime
                                               : status.stx_mtime;
  return timespec{.tv_sec = time.tv_sec, .tv_nsec = time.tv_nsec};
}

MakeTest newerTest(char letter, char referenceLetter) {
  return [=](const std::string& value, const FindContext& context) -> Test {
    const auto mark = referenceLetter == 't' ? parseMoment(value, context.now)
                                             : timeOfReference(value, referenceLetter);
    if (!mark) return nullptr;
    return [letter, mark = *mark](const Candidate& file) -> std::optional<bool> {
      const auto time = timeOf(file, letter);
      if (!time) return std::nullopt;
      return std::tie(time->tv_sec, time->tv_nsec) > std::tie(mark.tv_sec, mark.tv_nsec);
    };
  };
}

std::optional<timespec> parseLocalTime(const std::string& text, const char* format, time_t now) {
  tm parts{};
  localtime_r(&now, &parts);
  parts.tm_hour = parts.tm_min = parts.tm_sec = 0;
  const char* end = strptime(text.c_str(), format, &parts);
  if (end == nullptr || *end != '\0') return std::nullopt;
  // mktime() would turn February 30 into March 2, and the year 26 is a mistake.
  const int year = parts.tm_year + 1900;
  if (year < 1000 || !(std::chrono::year(year) / (parts.tm_mon + 1) / parts.tm_mday).ok())
    return std::nullopt;
  parts.tm_isdst = -1;
  return timespec{.tv_sec = mktime(&parts), .tv_nsec = 0};
}

}  // namespace

std::optional<timespec> timeOf(const Candidate& file, char letter) {
  if (letter == 'b') return file.birthTime();
  const struct stat* attributes = file.attributes();
  if (attributes == nullptr) return std::nullopt;
  if (letter == 'a') return attributes->st_atim;
  return letter == 'c' ? attributes->st_ctim : attributes->st_mtim;
}

std::optional<timespec> parseMoment(const std::string& text, time_t now) {
  // Without the @, 2026 and 20261201 are more likely meant as dates than as seconds in 1970.
  const bool isMarked = text.starts_with('@');
  if (const auto seconds = parseFindNumber(text.substr(isMarked ? 1 : 0))) {
    if (*seconds > INT64_MAX || (!isMarked && text.size() != 9 && text.size() != 10))
      return std::nullopt;
    return timespec{.tv_sec = static_cast<time_t>(*seconds), .tv_nsec = 0};
  }
  for (const char* format : {"%Y-%m-%d", "%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M:%S",
                             "%Y-%m-%dT%H:%M", "%H:%M:%S", "%H:%M"})
    if (const auto time = parseLocalTime(text, format, now)) return time;
  return std::nullopt;
}

MakeTest findTimeTest(const std::string& name) {
  if (hasWord("atime A", name)) return ageTest('a');
  if (hasWord("btime Btime crtime B", name)) return ageTest('b');
  if (hasWord("ctime C", name)) return ageTest('c');
  if (hasWord("mtime M", name)) return ageTest('m');
  if (name == "newer") return newerTest('m', 'm');
  if (name == "anewer" || name == "cnewer") return newerTest(name[0], 'm');
  if (name.size() != 7 || !name.starts_with("newer")) return nullptr;
  const char own = name[5] == 'B' ? 'b' : name[5], reference = name[6] == 'B' ? 'b' : name[6];
  const auto isTime = [](char letter) {
    return std::string_view("abcm").find(letter) != std::string_view::npos;
  };
  if (!isTime(own) || (!isTime(reference) && reference != 't')) return nullptr;
  return newerTest(own, reference);
}

}  // namespace trainfs::tfs
