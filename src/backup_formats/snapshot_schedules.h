// The snapshot schedules and how their last runs went, as cluster parameters
// (docs/formats/backup.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/protocol/cluster_config.h"
#include "trainfs/types.h"

namespace trainfs::backup {

inline constexpr size_t kSchedulesMax = 100;
inline constexpr uint64_t kScheduleEverySecondsMax = uint64_t{365} * 24 * 3600;
inline constexpr uint64_t kScheduleKeepMax = 1000;  // a file can have 4,095 clones

// The times are seconds since 1970, and 0 if there is none.
struct SnapshotSchedule {
  InodeId directory;
  uint64_t everySeconds = 0, keep = 0;
  uint64_t since = 0;              // when it was set, if no run has succeeded since
  uint64_t good = 0;               // when the last good run began
  uint64_t failed = 0, error = 0;  // of the last run, if it has failed; `error` is an errno

  bool isDue(uint64_t now) const;
  uint64_t overdueAfter() const;
  std::string errorText() const;
};

enum class ScheduleField : uint8_t { kRule, kSince, kGood, kFailed, kError };

std::string scheduleParameter(InodeId directory, ScheduleField field);
uint64_t encodeScheduleRule(uint64_t everySeconds, uint64_t keep);
bool isScheduleParameter(const std::string& name);
// True for the parameters that only report how a backup or a schedule went.
bool isRunStatus(const Parameter& parameter);

// Sets or removes a parameter, with those that depend on it. Returns why it refuses, or an empty
// string.
std::string changeScheduleParameter(ClusterConfig& config, const std::string& name,
                                    std::optional<uint64_t> value, uint64_t now);

std::vector<SnapshotSchedule> schedulesIn(const ClusterConfig& config);
std::optional<SnapshotSchedule> findSchedule(const ClusterConfig& config, InodeId directory);

// "auto-20261231T140000Z"
std::string scheduledName(uint64_t seconds);
bool isScheduledName(std::string_view name);

}  // namespace trainfs::backup
