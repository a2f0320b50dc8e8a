#include "protocol/permissions.h"

#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/stat.h>

#include <algorithm>

#include "trainfs/base/codec.h"

namespace trainfs {
namespace {

constexpr uint32_t kOwnerBitsShift = 6, kGroupBitsShift = 3;

bool coversWanted(uint32_t granted, uint8_t wanted) {
  return (granted & wanted) == wanted;
}

// Linux ignores the ACL if its mask, which the group bits show, is empty.
bool usesAcl(const InodePermissions& inode) {
  return !inode.acl.empty() && (inode.mode & S_IRWXG) != 0;
}

// Calls visit(tag, id, granted) for each named user, the owning group and each named group, with
// the mask applied. False: the ACL is malformed.
bool visitMaskedEntries(const InodePermissions& inode, auto visit) {
  Reader reader(inode.acl);
  if (reader.get<uint32_t>() != POSIX_ACL_XATTR_VERSION) return false;
  const uint32_t mask = inode.mode >> kGroupBitsShift;
  while (!reader.finished()) {
    const auto tag = reader.get<uint16_t>();
    const auto granted = reader.get<uint16_t>();
    const auto id = reader.get<uint32_t>();
    if (!reader.ok()) return false;
    if (tag == ACL_USER || tag == ACL_GROUP) {
      visit(tag, id, granted & mask);
    } else if (tag == ACL_GROUP_OBJ) {
      visit(ACL_GROUP, inode.gid, granted & mask);
    } else if (tag != ACL_USER_OBJ && tag != ACL_MASK && tag != ACL_OTHER) {
      return false;
    }
  }
  return true;
}

bool aclPermits(const InodePermissions& inode, const Credentials& user, uint8_t wanted) {
  bool isNamed = false, nameGrants = false, isMember = false, groupGrants = false;
  const bool wellFormed = visitMaskedEntries(inode, [&](int tag, uint32_t id, uint32_t granted) {
    if (tag == ACL_USER && id == user.uid && !isNamed) {
      isNamed = true;
      nameGrants = coversWanted(granted, wanted);
    } else if (tag == ACL_GROUP && user.isInGroup(id)) {
      isMember = true;
      groupGrants |= coversWanted(granted, wanted);
    }
  });
  if (!wellFormed) return false;
  if (isNamed) return nameGrants;
  return isMember ? groupGrants : coversWanted(inode.mode, wanted);
}

}  // namespace

bool Credentials::isInGroup(uint32_t group) const {
  return group == gid || std::ranges::find(groups, group) != groups.end();
}

bool permits(const InodePermissions& inode, const Credentials& user, uint8_t wanted) {
  if (user.uid == 0) {
    return (wanted & kMayExecute) == 0 || S_ISDIR(inode.mode) ||
           (inode.mode & (S_IXUSR | S_IXGRP | S_IXOTH)) != 0;
  }
  if (user.uid == inode.uid) return coversWanted(inode.mode >> kOwnerBitsShift, wanted);
  if (usesAcl(inode)) return aclPermits(inode, user, wanted);
  return coversWanted(inode.mode >> (user.isInGroup(inode.gid) ? kGroupBitsShift : 0), wanted);
}

bool permitsSomeNonRootUser(const InodePermissions& inode, uint8_t wanted) {
  if (inode.uid != 0 && coversWanted(inode.mode >> kOwnerBitsShift, wanted)) return true;
  bool found = coversWanted(inode.mode, wanted);
  if (!usesAcl(inode)) {
    return found || (inode.gid != 0 && coversWanted(inode.mode >> kGroupBitsShift, wanted));
  }
  const bool wellFormed = visitMaskedEntries(inode, [&](int tag, uint32_t id, uint32_t granted) {
    // The owner never gets as far as an entry with its name.
    const bool applies = id != 0 && (tag != ACL_USER || id != inode.uid);
    found |= applies && coversWanted(granted, wanted);
  });
  return wellFormed && found;
}

bool isSetGroupIdWithoutExecute(uint32_t mode) {
  return S_ISREG(mode) && (mode & (S_ISGID | S_IXGRP)) == S_ISGID;
}

bool runsWithFileGroup(uint32_t mode) {
  return (mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP);
}

bool isLinkableByOthers(uint32_t mode) {
  return S_ISREG(mode) && (mode & S_ISUID) == 0 && !runsWithFileGroup(mode);
}

}  // namespace trainfs
