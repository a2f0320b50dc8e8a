#include "tfs/keys/key_values.h"

#include <grp.h>
#include <pwd.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <sstream>

#include "admin/output/durations.h"
#include "tfs/cli/command.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr int64_t kLastExpiry = 253402300799;  // the end of the year 9999, as in X.509
constexpr uint64_t kGraceSecondsMax = 365 * 86400;

[[noreturn]] void reject(const char* option, const std::string& text, const std::string& reason) {
  throw Failure(kExitUsage, std::string(option) + " '" + text + "': " + reason);
}

// Reads a text from left to right.
class Scanner {
 public:
  explicit Scanner(std::string_view text) : rest_(text) {}
  bool take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }
  bool number(size_t digits, int most, int& value) {
    if (rest_.size() < digits || rest_.find_first_not_of("0123456789") < digits) return false;
    value = std::stoi(std::string(rest_.substr(0, digits)));
    rest_.remove_prefix(digits);
    return value <= most;
  }
  bool finished() const { return rest_.empty(); }

 private:
  std::string_view rest_;
};

bool scanClock(Scanner& in, std::tm& time) {
  if (!in.number(2, 23, time.tm_hour) || !in.take(":") || !in.number(2, 59, time.tm_min))
    return false;
  if (!in.take(":")) return true;
  if (!in.number(2, 59, time.tm_sec)) return false;
  if (!in.take(".") && !in.take(",")) return true;
  int digit = 0, digits = 0;
  while (in.number(1, 9, digit)) ++digits;
  return digits > 0;
}

// Seconds east of UTC.
std::optional<int> scanZone(Scanner& in) {
  in.take(" ");
  if (in.take("z") || in.take("utc") || in.take("gmt")) return 0;
  const bool west = in.take("-");
  int hours = 0, minutes = 0;
  if ((!west && !in.take("+")) || !in.number(2, 14, hours)) return std::nullopt;
  if ((in.take(":") || !in.finished()) && !in.number(2, 59, minutes)) return std::nullopt;
  return (west ? -60 : 60) * (60 * hours + minutes);
}

std::optional<int64_t> parseDate(std::string_view lowered) {
  Scanner in(lowered);
  std::tm time{.tm_isdst = -1};
  int year = 0, month = 0;
  if (!in.number(4, 9999, year) || !in.take("-") || !in.number(2, 12, month) || !in.take("-") ||
      !in.number(2, 31, time.tm_mday) || !(std::chrono::year(year) / month / time.tm_mday).ok())
    return std::nullopt;
  time.tm_year = year - 1900;
  time.tm_mon = month - 1;
  if (!in.finished() && !((in.take("t") || in.take(" ")) && scanClock(in, time)))
    return std::nullopt;
  if (in.finished()) return std::mktime(&time);
  const auto offset = scanZone(in);
  if (!offset || !in.finished()) return std::nullopt;
  return timegm(&time) - *offset;
}

// "90s", "+12h" or "2 years", in seconds. A year has 365 days.
std::optional<uint64_t> parseLifetime(std::string_view lowered) {
  if (lowered.starts_with('+')) lowered.remove_prefix(1);
  const auto unit = lowered.substr(std::min(lowered.find('y'), lowered.size()));
  const auto amount = lowered.substr(0, lowered.size() - unit.size());
  const bool inYears = (unit == "y" || unit == "year" || unit == "years") &&
                       amount.find_first_not_of("0123456789. ") == std::string::npos;
  const auto micros = parseMicroseconds(inYears ? std::string(amount) + "d" : std::string(lowered));
  if (!micros) return std::nullopt;
  return *micros / 1'000'000 * (inYears ? 365 : 1);
}

// Some programs mean months by "M".
void rejectMonths(const char* option, const std::string& text) {
  if (text.size() > 1 && text.back() == 'M' &&
      text.find_first_not_of("+0123456789. ") == text.size() - 1)
    reject(option, text, "write minutes as 'm', and months as days, such as 30d");
}

uint32_t parseKeyOwnerId(const char* option, const std::string& text) {
  const auto number = parseUnsigned(text);
  if (*number >= UINT32_MAX) reject(option, text, "the number is too large");
  return static_cast<uint32_t>(*number);
}

uint32_t parseGroup(const char* option, const std::string& text) {
  if (parseUnsigned(text)) return parseKeyOwnerId(option, text);
  const group* entry = getgrnam(text.c_str());
  if (entry == nullptr) reject(option, text, "this node knows no such group; give its number");
  return entry->gr_gid;
}

std::vector<uint32_t> groupsOf(const std::string& name, gid_t primary) {
  std::vector<gid_t> groups(auth::kKeyGroupsMax + 1);
  auto count = static_cast<int>(groups.size());
  if (getgrouplist(name.c_str(), primary, groups.data(), &count) < 0)
    reject("--uid", name,
           "the user has more than " + std::to_string(auth::kKeyGroupsMax) +
               " groups; choose some with --groups");
  return {groups.begin(), groups.begin() + count};
}

std::string normalPath(const std::string& path) {
  std::string normal;
  for (const auto& part : std::filesystem::path(path).relative_path())
    if (!part.empty() && part != ".") normal += "/" + part.string();
  return normal.empty() ? "/" : normal;
}

// The DIRECTORY of HOST:/FSNAME/DIRECTORY.
std::string directoryOfSource(const Mount& mount) {
  const size_t slash = mount.source.find('/', mount.source.find(":/") + 2);
  return slash == std::string::npos ? "" : mount.source.substr(slash);
}

}  // namespace

int64_t parseExpiry(const std::string& text, int64_t now) {
  const std::string lowered = lowerCase(text);
  if (lowered == "never") return 0;
  rejectMonths("--expires", text);
  const auto capped = [](uint64_t value) {
    return static_cast<int64_t>(std::min<uint64_t>(value, kLastExpiry + 1));
  };
  std::optional<int64_t> time = parseDate(lowered);
  if (text.starts_with('@')) {
    if (const auto given = parseUnsigned(text.substr(1))) time = capped(*given);
  } else if (const auto seconds = parseLifetime(lowered)) {
    time = now + capped(*seconds);
  }
  if (!time)
    reject("--expires", text,
           "give a duration with a unit (90s, 12h, 30d), a date (2030-01-31), a time "
           "(2030-01-31T12:00Z) or 'never'");
  if (*time <= now) reject("--expires", text, "that is not in the future");
  if (*time > kLastExpiry) reject("--expires", text, "that is too far away; use 'never'");
  return *time;
}

uint32_t parseGrace(const std::string& text) {
  rejectMonths("--grace", text);
  uint64_t seconds = 0;
  if (!parseDuration(text, seconds) || seconds > kGraceSecondsMax)
    reject("--grace", text, "give a duration from 0 to 365d, such as 90s or 12h");
  return static_cast<uint32_t>(seconds);
}

auth::Role parseRole(const std::string& text) {
  for (const auto role : {auth::Role::kClient, auth::Role::kAdmin, auth::Role::kServer})
    if (lowerCase(text) == auth::roleName(role)) return role;
  reject("--role", text, "the roles are client, admin and server");
}

auth::User parseKeyUser(const std::string& user, const std::optional<std::string>& group,
                        const std::optional<std::string>& groups) {
  auth::User result;
  const bool isNumber = parseUnsigned(user).has_value();
  if (isNumber) result.uid = parseKeyOwnerId("--uid", user);
  const passwd* entry = isNumber ? getpwuid(result.uid) : getpwnam(user.c_str());
  if (entry == nullptr && !isNumber)
    reject("--uid", user, "this node knows no such user; give the number");
  if (entry != nullptr) {
    result = {.uid = entry->pw_uid, .gid = entry->pw_gid};
    if (!groups) result.groups = groupsOf(entry->pw_name, entry->pw_gid);
    // --gid replaces the user's primary group, and does not add to it.
    std::erase(result.groups, result.gid);
  }
  if (group) result.gid = parseGroup("--gid", *group);
  std::istringstream list(groups.value_or(""));
  for (std::string each; std::getline(list, each, ',');) {
    each.erase(0, each.find_first_not_of(' '));
    each.erase(each.find_last_not_of(' ') + 1);
    result.groups.push_back(parseGroup("--groups", each));
  }
  std::ranges::sort(result.groups);
  result.groups.erase(std::ranges::unique(result.groups).begin(), result.groups.end());
  return result;
}

KeyDirectory parseKeyDirectory(const std::string& text) {
  if (text.empty()) reject("--path", text, "the path is empty");
  const auto mounts = trainfsMounts();
  if (mountOf(mounts, text) == nullptr) {
    if (!text.starts_with('/'))
      reject("--path", text, "give a path below a mount, or an absolute path in the file system");
    return {normalPath(text)};
  }
  std::error_code error;
  const std::string real = std::filesystem::canonical(text, error);
  struct stat status{};
  if (error || stat(real.c_str(), &status) != 0) {
    const int code = error ? error.value() : errno;
    throw Failure(code, "--path '" + text + "': " + std::strerror(code));
  }
  const Mount* mount = mountOf(mounts, real);
  if (mount == nullptr) reject("--path", text, "it leads out of the mount, to " + real);
  return {
      normalPath(directoryOfSource(*mount) + mount->root + "/" + real.substr(mount->point.size())),
      {status.st_ino},
      *mount};
}

std::string formatKeyTime(int64_t seconds) {
  if (seconds == 0) return "never";
  const std::time_t time = seconds;
  std::tm parts{};
  char text[32];
  if (gmtime_r(&time, &parts) == nullptr || std::strftime(text, sizeof text, "%FT%TZ", &parts) == 0)
    return "@" + std::to_string(seconds);
  return text;
}

std::string describeRights(const auth::KeyInfo& key) {
  std::string text;
  const auto add = [&](const std::string& part) { text += (text.empty() ? "" : ", ") + part; };
  if (key.readOnly) add("read-only");
  if (key.rootSquash) add("root-squash");
  if (key.user) {
    add("uid " + std::to_string(key.user->uid) + ", gid " + std::to_string(key.user->gid));
    if (!key.user->groups.empty()) add("groups");
    for (const uint32_t group : key.user->groups) text += " " + std::to_string(group);
  }
  if (key.isLimitedToDirectory()) add("directory " + key.path);
  return text.empty() ? "full" : text;
}

std::string formatKeyId(uint64_t id) {
  return fmt::format("{:016x}", id);
}

}  // namespace trainfs::tfs
