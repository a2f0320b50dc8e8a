#include "backup_formats/snapshot_schedules.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <ctime>
#include <map>

#include "backup_formats/status.h"

namespace trainfs::backup {
namespace {

constexpr std::string_view kSchedulePrefix = "snapshot.";
constexpr std::array<std::string_view, 5> kScheduleFieldNames = {"rule", "since", "good", "failed",
                                                                 "error"};
constexpr int kKeepBits = 16;
// Long enough for another manager to take over.
constexpr uint64_t kOverdueMarginSeconds = 30;
constexpr std::string_view kScheduledNamePattern = "auto-########T######Z";

struct ScheduleKey {
  InodeId directory;
  ScheduleField field = ScheduleField::kRule;
};

// Accepts only what scheduleParameter() returns, so that a field has one name.
std::optional<ScheduleKey> parseScheduleParameter(const std::string& name) {
  if (!isScheduleParameter(name)) return std::nullopt;
  InodeId directory;
  std::from_chars(name.data() + kSchedulePrefix.size(), name.data() + name.size(), directory.value);
  for (size_t i = 0; directory != kNoInode && i < kScheduleFieldNames.size(); ++i)
    if (const auto field = static_cast<ScheduleField>(i);
        name == scheduleParameter(directory, field))
      return ScheduleKey{directory, field};
  return std::nullopt;
}

void setScheduleField(SnapshotSchedule& schedule, ScheduleField field, uint64_t value) {
  switch (field) {
    case ScheduleField::kRule:
      schedule.everySeconds = value >> kKeepBits;
      schedule.keep = value & ((1U << kKeepBits) - 1);
      break;
    case ScheduleField::kSince:
      schedule.since = value;
      break;
    case ScheduleField::kGood:
      schedule.good = value;
      break;
    case ScheduleField::kFailed:
      schedule.failed = value;
      break;
    case ScheduleField::kError:
      schedule.error = value;
      break;
  }
}

bool hasValidRule(const SnapshotSchedule& schedule) {
  return schedule.everySeconds >= 1 && schedule.everySeconds <= kScheduleEverySecondsMax &&
         schedule.keep >= 1 && schedule.keep <= kScheduleKeepMax;
}

void storeScheduleField(ClusterConfig& config, InodeId directory, ScheduleField field,
                        std::optional<uint64_t> value) {
  const auto name = scheduleParameter(directory, field);
  auto& all = config.parameters;
  std::erase_if(all, [&](const Parameter& each) { return each.name == name; });
  if (value) all.insert(std::ranges::lower_bound(all, name, {}, &Parameter::name), {name, *value});
}

}  // namespace

bool SnapshotSchedule::isDue(uint64_t now) const {
  return isRunDue({.good = good, .failed = failed}, everySeconds, now);
}

uint64_t SnapshotSchedule::overdueAfter() const {
  return std::max(since, good) + (2 * everySeconds) + kOverdueMarginSeconds;
}

std::string SnapshotSchedule::errorText() const {
  return error == ESTALE ? "the directory, or a part of it, has been removed"
                         : std::strerror(static_cast<int>(error));
}

std::string scheduleParameter(InodeId directory, ScheduleField field) {
  return std::string(kSchedulePrefix) + std::to_string(directory.value) + "." +
         std::string(kScheduleFieldNames.at(static_cast<size_t>(field)));
}

uint64_t encodeScheduleRule(uint64_t everySeconds, uint64_t keep) {
  return (everySeconds << kKeepBits) | keep;
}

bool isScheduleParameter(const std::string& name) {
  return name.starts_with(kSchedulePrefix);
}

bool isRunStatus(const Parameter& parameter) {
  const auto key = parseScheduleParameter(parameter.name);
  return key ? key->field != ScheduleField::kRule && key->field != ScheduleField::kSince
             : isStatusParameter(parameter.name);
}

std::string changeScheduleParameter(ClusterConfig& config, const std::string& name,
                                    std::optional<uint64_t> value, uint64_t now) {
  using enum ScheduleField;
  const auto key = parseScheduleParameter(name);
  if (!key) return "invalid name for a parameter of a snapshot schedule";
  const auto [directory, field] = *key;
  const bool exists = findSchedule(config, directory).has_value();
  if (value && field == kRule) {
    SnapshotSchedule wanted;
    setScheduleField(wanted, kRule, *value);
    if (!hasValidRule(wanted)) return "invalid interval or number of snapshots";
    if (!exists && schedulesIn(config).size() >= kSchedulesMax)
      return "a file system can have at most " + std::to_string(kSchedulesMax) +
             " snapshot schedules; remove one, or schedule a directory further up";
    storeScheduleField(config, directory, kSince, now);
  } else if (value && !exists) {
    return "the directory has no snapshot schedule";
  }
  if (field == kGood || (field == kRule && !value))
    for (const auto outdated : {kSince, kGood, kFailed, kError})
      storeScheduleField(config, directory, outdated, std::nullopt);
  storeScheduleField(config, directory, field, value);
  return "";
}

std::vector<SnapshotSchedule> schedulesIn(const ClusterConfig& config) {
  std::map<InodeId, SnapshotSchedule> byDirectory;
  for (const auto& parameter : config.parameters)
    if (const auto key = parseScheduleParameter(parameter.name)) {
      auto& schedule = byDirectory[key->directory];
      schedule.directory = key->directory;
      setScheduleField(schedule, key->field, parameter.value);
    }
  std::vector<SnapshotSchedule> all;
  for (const auto& [directory, schedule] : byDirectory)
    if (hasValidRule(schedule)) all.push_back(schedule);
  return all;
}

std::optional<SnapshotSchedule> findSchedule(const ClusterConfig& config, InodeId directory) {
  for (const auto& schedule : schedulesIn(config))
    if (schedule.directory == directory) return schedule;
  return std::nullopt;
}

std::string scheduledName(uint64_t seconds) {
  const auto time = static_cast<time_t>(seconds);
  tm parts{};
  gmtime_r(&time, &parts);
  std::array<char, 64> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "auto-%Y%m%dT%H%M%SZ", &parts)};
}

bool isScheduledName(std::string_view name) {
  return std::ranges::equal(name, kScheduledNamePattern, [](char given, char wanted) {
    return wanted == '#' ? given >= '0' && given <= '9' : given == wanted;
  });
}

}  // namespace trainfs::backup
