// Asks MDT0 what the mounts have reported. Each call takes a bounded time.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "activity/records.h"
#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

struct ActivityReply {
  // EPERM; EOPNOTSUPP: the MDS is too old; ENOTCONN: it may help to try again.
  Failure error = {};
  activity::View view = {};
};

// A user other than root gets an incomplete view through a mount.
ActivityReply askActivity(const Mount& mount, const activity::Query& query);

// MDT0 knows only the paths of its own files. This asks the other MDTs, if the caller may.
void fillMissingPaths(const Mount& mount, std::vector<activity::FileUse>& files);

// The path as it is on this node if the mount shows it, else from the root of the file system, and
// the FID if the path is unknown.
std::string displayPath(const Mount& mount, const activity::FileUse& file);

// The next multiple of the interval between reports, so that each mount reports equally often.
std::chrono::milliseconds wholeIntervals(std::chrono::milliseconds wanted,
                                         const activity::View& view);

}  // namespace trainfs::tfs
