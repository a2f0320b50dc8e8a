// What statfs(2) reports below a project quota. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "mds/state/model/quota_record.h"
#include "trainfs/base/space.h"

namespace trainfs::mds {

// Each limit replaces the size of the file system. The soft limit counts if there is one, as on
// ext4 and XFS. The result never promises more than the file system has available.
inline Space spaceWithinQuota(Space space, const Quota& quota) {
  auto limitOf = [](const QuotaOf& of) { return of.soft != 0 ? of.soft : of.hard; };
  auto restOf = [&](const QuotaOf& of) { return limitOf(of) - std::min(limitOf(of), of.all()); };
  if (quota.bytes.hasLimits()) {
    space.totalBytes = limitOf(quota.bytes);
    space.freeBytes = restOf(quota.bytes);
    space.availableBytes = std::min(space.availableBytes, space.freeBytes);
  }
  if (quota.inodes.hasLimits()) {
    space.freeFiles = std::min(space.freeFiles, restOf(quota.inodes));
    space.files = std::min(limitOf(quota.inodes), quota.inodes.all() + space.freeFiles);
  }
  return space;
}

}  // namespace trainfs::mds
