// The marks that make a snapshot of a tree, and who may remove them. Pure.
#pragma once

#include <linux/fs.h>

#include <cstdint>

#include "trainfs/protocol/changes.h"

namespace trainfs::mds {

inline constexpr uint32_t kSealMakers = kSealedByOwner | kSealedByTenant;
inline constexpr uint32_t kSealFlags = kSealed | kSealMakers | FS_IMMUTABLE_FL | FS_NOATIME_FL;

// A tenant is root on a mount with a restricted key. Any other root is an administrator.
constexpr uint32_t sealBy(uint32_t uid, bool isRestricted) {
  const uint32_t maker = uid != 0 ? kSealedByOwner : isRestricted ? kSealedByTenant : 0U;
  return (kSealFlags & ~kSealMakers) | maker;
}

constexpr bool isSealed(const Attributes& inode) {
  return (inode.flags & kSealed) != 0;
}

constexpr bool isSealedByAdministrator(const Attributes& inode) {
  return (inode.flags & (kSealed | kSealMakers)) == kSealed;
}

// For a sealed inode. Its directory has to be unsealed too.
constexpr bool mayUnseal(const Attributes& inode, uint32_t uid, bool isRestricted) {
  if (uid == 0) return !isRestricted || !isSealedByAdministrator(inode);
  return (inode.flags & kSealedByOwner) != 0 && inode.uid == uid;
}

}  // namespace trainfs::mds
