// One run of a snapshot schedule: it makes a snapshot, expires old ones, and records the outcome in
// the cluster. For the main thread. The functions throw Failure.
#pragma once

#include <functional>
#include <string>

#include "admin/cluster/mounts.h"
#include "trainfs/protocol/cluster_config.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

// Fails below the feature level of schedules.
ClusterConfig fetchScheduleConfig(const Mount& fileSystem);

// With `onlyDue`, it is no error if the schedule is not due, is gone, or is being run already.
// `report` gets a line for each thing that has been done. `shownAs` is for openByInode().
void runSchedule(const Mount& fileSystem, InodeId directory, const std::string& shownAs,
                 bool onlyDue, const std::function<void(const std::string&)>& report);

}  // namespace trainfs::tfs
