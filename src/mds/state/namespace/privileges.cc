#include "mds/state/namespace/privileges.h"

#include <sys/stat.h>

#include <algorithm>

#include "mds/state/model/keys.h"
#include "trainfs/protocol/absent_xattrs.h"

namespace trainfs::mds {

void killPrivileges(Txn& txn, Attributes& attributes, Time now) {
  if (S_ISDIR(attributes.mode)) return;
  uint32_t mode = attributes.mode & ~uint32_t{S_ISUID};
  if (mode & S_IXGRP) mode &= ~uint32_t{S_ISGID};
  auto capability = xattrKey(attributes.inode, "security.capability");
  bool capable = txn.get(capability).has_value();
  if (capable) txn.erase(capability);
  attributes.absentXattrs |= kNoCapability;
  if (capable || mode != attributes.mode) attributes.ctime = now;
  attributes.mode = mode;
}

bool maySetGroupId(const Identity& identity, uint32_t gid) {
  auto& groups = identity.groups;
  return identity.uid == 0 || identity.gid == gid ||
         std::find(groups.begin(), groups.end(), gid) != groups.end();
}

bool ignoresQuotas(const Identity& identity) {
  return identity.uid == 0;
}

}  // namespace trainfs::mds
