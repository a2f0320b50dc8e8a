// What tfs asks MDT0 about trainfs-manager and its jobs. Each call takes a bounded time, and is
// only for root.
#pragma once

#include <cstdint>
#include <string>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "protocol/manager_status.h"

namespace trainfs::tfs {

struct ManagerReply {
  // ENOTCONN: MDT0 did not reply; a caller that polls should try again. EPERM: not root.
  // EOPNOTSUPP: the MDS is too old. For the others see manager.capnp.
  Failure error = {};
  ManagerStatus status = {};
};

// For messages, when ManagerStatus::active is empty and `electing` is false.
inline constexpr const char* kNoManager =
    "no trainfs-manager is running; start one as described in trainfs-manager(8)";

// It is not an error if no manager is active.
ManagerReply askManager(const Mount& mount);

// Fills in only status.rebalance. A threshold of 0 stands for the parameter.
ManagerReply startRebalance(const Mount& mount, const std::string& pool, uint8_t thresholdPercent);

Failure cancelRebalance(const Mount& mount, uint64_t job);

}  // namespace trainfs::tfs
