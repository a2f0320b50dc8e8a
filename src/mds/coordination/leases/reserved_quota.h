// Keeps inode quotas although a batch never fails for them. Each hold with reserved numbers counts
// as the most inodes that it can have reserved. Used on the MDS event loop.
#pragma once

#include <cstdint>
#include <vector>

#include "mds/coordination/leases/directory_holds.h"
#include "mds/state/model/command.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// The user, the group and the project of a new file, and no other attribute.
Attributes ownersOfNewFile(const Attributes& directory, uint32_t uid, uint32_t gid);
std::vector<QuotaOwner> chargedOwners(const Attributes& file);

bool hasQuotaLimits(const View& view, const Attributes& file);
// Whether the hold of `directory` may get numbers for files with these owners. Each of the file
// system's `mdts` reserves at most an equal share of the inodes that are left.
bool quotasAdmitNumbers(const View& view, const DirectoryHolds& holds, InodeId directory,
                        const Attributes& file, size_t mdts);
// A hold that must end before the mutation may charge an inode to a quota, or none.
InodeId holdNearQuota(const View& view, const DirectoryHolds& holds, const Identity& identity,
                      const Operation& op);
InodeId holdNearQuota(const View& view, const DirectoryHolds& holds, const Identity& identity,
                      const std::vector<TreeAction>& actions);
InodeId holdNearQuota(const View& view, const DirectoryHolds& holds, const Identity& identity,
                      const std::vector<TrashAction>& actions);

}  // namespace trainfs::mds
