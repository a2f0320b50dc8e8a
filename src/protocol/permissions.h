// The permission rules of Linux: mode bits and the POSIX access ACL (acl(5)), sticky directories,
// owners, hard links and extended attributes. The MDS, the library and the mount share them. Pure.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "trainfs/protocol/acl_names.h"
#include "trainfs/types.h"

namespace trainfs {

// The values of R_OK, W_OK and X_OK. For a directory, kMayExecute is search permission.
inline constexpr uint8_t kMayRead = 4, kMayWrite = 2, kMayExecute = 1;

struct InodePermissions {
  uint32_t mode = 0;  // with the file type
  uint32_t uid = 0, gid = 0;
  std::string_view acl;  // the value of system.posix_acl_access; empty: there is none
};

struct Credentials {
  uint32_t uid = 0, gid = 0;
  std::span<const uint32_t> groups;  // supplementary, in any order

  bool isInGroup(uint32_t group) const;
};

// True if the user has all of the `wanted` permissions. User 0 has them all, except that it can
// execute only a file with an execute bit. A malformed ACL admits only the owner and user 0.
bool permits(const InodePermissions& inode, const Credentials& user, uint8_t wanted);

// True if permits() holds for some user that is not user 0 and is not in group 0.
bool permitsSomeNonRootUser(const InodePermissions& inode, uint8_t wanted);

// True for a regular file whose set-group-ID bit stays when a member of its group modifies it.
bool isSetGroupIdWithoutExecute(uint32_t mode);
// True if a program with this mode runs with the group of its file.
bool runsWithFileGroup(uint32_t mode);
// True if a user with read and write permission may link to a file that it does not own. See
// protected_hardlinks in proc_sys_fs(5).
bool isLinkableByOthers(uint32_t mode);

// The user of the rules below. Root owns every inode and is a member of every group.
template <typename T>
concept ActingUser = requires(const T& user, const Attributes& inode) {
  user.isRoot();
  user.owns(inode);
  user.isInGroup(inode.gid);
};

// True if the user may remove or rename only its own entries of the directory.
bool isStickyFor(const ActingUser auto& user, const Attributes& directory) {
  return (directory.mode & S_ISVTX) != 0 && !user.owns(directory);
}

enum class ChownRule : uint8_t { kAllowed, kNeedsOwner, kNeedsRoot, kNeedsMembership };

// See chown(2). An absent ID stays as it is.
ChownRule chownRule(const ActingUser auto& user, const Attributes& inode,
                    std::optional<uint32_t> uid, std::optional<uint32_t> gid) {
  if (!user.owns(inode)) return ChownRule::kNeedsOwner;
  if (uid && *uid != inode.uid && !user.isRoot()) return ChownRule::kNeedsRoot;
  if (gid && *gid != inode.gid && !user.isInGroup(*gid)) return ChownRule::kNeedsMembership;
  return ChownRule::kAllowed;
}

// True if the user can neither read nor list the attribute.
bool isHiddenXattr(const ActingUser auto& user, std::string_view name) {
  return !user.isRoot() && name.starts_with("trusted.");
}

enum class XattrRule : uint8_t {
  kAllowed,
  kModeDecides,  // the caller checks the mode and the ACL for `wanted`
  kNeedsOwner,
  kRefused,
};

// See xattr(7). `wanted` is kMayRead or kMayWrite.
XattrRule xattrRule(const ActingUser auto& user, const Attributes& inode, std::string_view name,
                    uint8_t wanted) {
  using enum XattrRule;
  const bool writes = wanted == kMayWrite;
  if (aclNamed(name)) return writes && !user.owns(inode) ? kNeedsOwner : kAllowed;
  if (name.starts_with("trusted.") || name.starts_with("security."))
    return isHiddenXattr(user, name) || (writes && !user.isRoot()) ? kRefused : kAllowed;
  if (name.starts_with("system.")) return kAllowed;
  if (!name.starts_with("user.") || S_ISREG(inode.mode)) return kModeDecides;
  if (!S_ISDIR(inode.mode)) return kRefused;
  return writes && isStickyFor(user, inode) ? kNeedsOwner : kModeDecides;
}

}  // namespace trainfs
