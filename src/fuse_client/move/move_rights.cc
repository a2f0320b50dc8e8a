#include "fuse_client/move/move_rights.h"

#include <linux/fs.h>

#include "protocol/permissions.h"

namespace trainfs::client {

bool mayMove(uint32_t uid, std::span<const uint32_t> groups, const Attributes& file,
             std::string_view acl) {
  if (uid == 0 || uid == file.uid) return true;
  if ((file.flags & (FS_IMMUTABLE_FL | FS_APPEND_FL)) != 0) return false;
  constexpr uint32_t kNoGroup = UINT32_MAX;  // `groups` has the primary group already
  return permits({file.mode, file.uid, file.gid, acl}, {uid, kNoGroup, groups}, kMayWrite);
}

}  // namespace trainfs::client
