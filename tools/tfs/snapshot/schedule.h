// The verbs of `tfs snapshot` that work on schedules. Each returns the exit status.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tfs/cli/command_line.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

struct ScheduleRequest {
  OptionTable options();  // without --json

  uint64_t everySeconds = 0, keep = 0;
  std::optional<InodeId> fid;
  bool onlyDue = false, json = false;
  std::vector<std::string> words;  // after the verb
};

int setSnapshotSchedule(const ScheduleRequest& request);
int listSnapshotSchedules(const ScheduleRequest& request);
int removeSnapshotSchedule(const ScheduleRequest& request);
int runSnapshotSchedule(const ScheduleRequest& request);

}  // namespace trainfs::tfs
