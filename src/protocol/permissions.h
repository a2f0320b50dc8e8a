// The permission check of Linux for one inode: mode bits and the POSIX access ACL, see acl(5).
// Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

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

}  // namespace trainfs
