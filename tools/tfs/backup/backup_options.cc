#include "tfs/backup/backup_options.h"

#include <algorithm>
#include <array>
#include <ctime>

#include "admin/output/plain_text.h"
#include "base/small_file.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {

std::optional<int> parseBackupRequest(const Command& command, int argc, char** argv,
                                      BackupRequest& request) {
  const auto takeTime = [&](const std::string& text) -> std::string {
    const auto seconds = parseBackupTime(text, std::time(nullptr));
    if (!seconds)
      return "invalid time '" + printable(text) +
             "'; expected, for example, '2026-03-01 14:00' or 3d";
    request.seconds = *seconds;
    return {};
  };
  const OptionTable table = {{"policy", 'p', request.policyFile},
                             {"class", 'c', request.classes},
                             {"destination from", 'd', request.destinations},
                             {"time", 't', takeTime},
                             {"to", 0, request.target},
                             {"partial", 0, request.partial},
                             {"settings", 0, request.settings},
                             {"file-system", 0, request.fileSystem},
                             {"due", 0, request.onlyDue},
                             {"quick", 0, request.quick},
                             {"json", 0, request.json}};
  if (const auto words = request.parse(argc, argv, table); !words.empty()) {
    request.verb = words[0];
    request.words.assign(words.begin() + 1, words.end());
  }
  return request.report(command);
}

std::string checkOptions(const BackupRequest& request, const std::vector<std::string>& allowed) {
  for (const std::string& name : request.given)
    if (std::ranges::find(allowed, name) == allowed.end())
      return request.verb + " does not take --" + name;
  return {};
}

std::optional<int64_t> parseBackupTime(const std::string& text, int64_t now) {
  if (text.starts_with('@')) {
    const auto seconds = parseUnsigned(text.substr(1));
    return seconds && *seconds <= INT64_MAX ? std::optional<int64_t>(*seconds) : std::nullopt;
  }
  if (const auto ago = parseMicroseconds(text)) return now - static_cast<int64_t>(*ago / 1'000'000);
  for (const char* format : {"%F %T", "%FT%T", "%F %R", "%FT%R", "%F"}) {
    std::tm parts{.tm_sec = 59, .tm_min = 59, .tm_hour = 23, .tm_isdst = -1};
    const char* rest = strptime(text.c_str(), format, &parts);
    const bool isUtc = rest != nullptr && std::string_view(rest) == "Z";
    if (rest == nullptr || (*rest != '\0' && !isUtc) || parts.tm_year < 70) continue;
    const int day = parts.tm_mday;
    const int64_t seconds = isUtc ? timegm(&parts) : std::mktime(&parts);
    if (parts.tm_mday == day) return seconds;  // and not 30 February
  }
  return std::nullopt;
}

std::string formatMoment(int64_t seconds) {
  const std::time_t time = seconds;
  std::tm parts{};
  std::array<char, 32> text{};
  if (localtime_r(&time, &parts) != nullptr)
    std::strftime(text.data(), text.size(), "%F %T", &parts);
  return text.data();
}

backup::Policy loadPolicy(const BackupRequest& request) {
  std::string text;
  if (auto wrong = readSmallFile(request.policyFile, backup::kPolicyBytesMax, text); !wrong.empty())
    throw Failure(ENOENT, wrong + "; trainfs-backup(5) describes this file");
  auto parsed = backup::parsePolicy(text);
  if (!parsed.error.empty()) throw Failure(EINVAL, request.policyFile + ": " + parsed.error);
  for (const auto& name : request.classes)
    if (parsed.policy.findClass(name) == nullptr)
      throw Failure(EINVAL, request.policyFile + " has no class '" + name + "'");
  for (const auto& name : request.destinations)
    if (parsed.policy.findDestination(name) == nullptr)
      throw Failure(EINVAL, request.policyFile + " has no destination '" + name + "'");
  return std::move(parsed.policy);
}

}  // namespace trainfs::tfs
