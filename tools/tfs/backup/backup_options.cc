#include "tfs/backup/backup_options.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>

#include "admin/output/plain_text.h"
#include "base/small_file.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr option kBackupOptions[] = {{"policy", required_argument, nullptr, 'p'},
                                     {"class", required_argument, nullptr, 'c'},
                                     {"destination", required_argument, nullptr, 'd'},
                                     {"from", required_argument, nullptr, 'd'},
                                     {"time", required_argument, nullptr, 't'},
                                     {"to", required_argument, nullptr, 'o'},
                                     {"due", no_argument, nullptr, 'u'},
                                     {"quick", no_argument, nullptr, 'q'},
                                     {"json", no_argument, nullptr, 'j'},
                                     {"help", no_argument, nullptr, 'h'},
                                     {nullptr, 0, nullptr, 0}};

}  // namespace

std::optional<int> parseBackupRequest(const Command& command, int argc, char** argv,
                                      BackupRequest& request) {
  OptionReader reader(argc, argv, ":hp:c:d:t:", kBackupOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(command.name, reader.complaint(option));
    if (option == 'h') return std::fputs(command.help, stdout), 0;
    request.given += static_cast<char>(option);
    if (option == 'p') request.policyFile = reader.argument();
    if (option == 'c') request.classes.push_back(reader.argument());
    if (option == 'd') request.destinations.push_back(reader.argument());
    if (option == 'o') request.target = reader.argument();
    if (option != 't') continue;
    const auto seconds = parseBackupTime(reader.argument(), std::time(nullptr));
    if (!seconds)
      return usageError(command.name, "invalid time '" + printable(reader.argument()) +
                                          "'; expected, for example, '2026-03-01 14:00' or 3d");
    request.seconds = *seconds;
  }
  request.json = request.given.find('j') != std::string::npos;
  request.onlyDue = request.given.find('u') != std::string::npos;
  request.quick = request.given.find('q') != std::string::npos;
  if (reader.firstPositional() == argc) return std::nullopt;
  request.verb = argv[reader.firstPositional()];
  request.words.assign(argv + reader.firstPositional() + 1, argv + argc);
  return std::nullopt;
}

std::string checkOptions(const BackupRequest& request, const std::string& allowed) {
  const size_t wrong = request.given.find_first_not_of(allowed);
  if (wrong == std::string::npos) return {};
  const auto* named = std::ranges::find(kBackupOptions, request.given[wrong], &option::val);
  return request.verb + " does not take --" + named->name;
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
