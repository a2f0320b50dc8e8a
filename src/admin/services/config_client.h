// What tfs has MDT0 change of the cluster's configuration. Each call takes a bounded time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::tfs {

Failure changePool(const Mount& mount, const std::string& pool, PoolChange change,
                   const std::vector<uint32_t>& osts);

// 0 copies: the default of the file system.
Failure setPoolCopies(const Mount& mount, const std::string& pool, uint8_t copies);

// No value: the default again.
Failure setParameter(const Mount& mount, const std::string& name, std::optional<uint64_t> value);

}  // namespace trainfs::tfs
