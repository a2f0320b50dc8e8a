// The three keys that mkfs.trainfs --auth and `tfs auth enable` create. Their files have the names
// for which the programs look, so a node with all three can serve, mount and administer.
#pragma once

#include <array>
#include <string>

#include "auth/key_info.h"

namespace trainfs::mds {

// Each key is named after its role.
inline constexpr std::array kFirstKeyRoles = {auth::Role::kAdmin, auth::Role::kServer,
                                              auth::Role::kClient};

inline std::string keyFileName(const std::string& fsname, auth::Role role) {
  if (role == auth::Role::kClient) return fsname + ".key";
  return fsname + "." + std::string(auth::roleName(role)) + ".key";
}

// Completes "copy it to ...".
inline const char* nodesThatNeed(auth::Role role) {
  if (role == auth::Role::kAdmin) return "the nodes of administrators and of trainfs-manager";
  return role == auth::Role::kServer ? "every MDS and OSS" : "every node that mounts";
}

}  // namespace trainfs::mds
