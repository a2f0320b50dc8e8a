// Tests whether this node's mounts can serve a job, and finds those that are still waiting.
#pragma once

#include <chrono>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "mounting/waiting_mounts.h"

namespace trainfs::tfs {

// The waiting mount at or above this path.
std::optional<mounting::WaitingMount> waitingMountOf(const std::string& path);
// An outcomeOf() "waiting", with "mounted_on" and "source".
nlohmann::json outcomeOfWaiting(const mounting::WaitingMount& mount);

// A path for each client and each waiting mount. `withFstab` adds the mount points that fstab has
// without noauto.
std::vector<std::string> expectedMountPoints(bool withFstab);

// An array with an outcomeOf() and "path" for each path; tfs-check(1) lists the outcomes. All
// checks together take at most `timeout`, plus a second for each eight paths beyond the first
// eight.
nlohmann::json checkMounts(const std::vector<std::string>& paths, std::chrono::seconds timeout);

}  // namespace trainfs::tfs
