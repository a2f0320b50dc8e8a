#include "client/file/idle_opens.h"

#include <algorithm>

#include "client/cache/handle_view.h"
#include "mds.capnp.h"

namespace trainfs::client {

std::optional<std::vector<OpenFile>> announceIdleOpens(Inodes& inodes, uint16_t mdt) {
  auto ids = inodes.openInodes(rpc::IDLE_OPENS_MAX);
  const auto isWritten = [&](InodeId id) {
    const auto inode = inodes.find(id);
    if (!inode) return false;
    return HandleView(*inode).hasWriters();
  };
  if (!ids || !inodes.unreported().empty() || std::ranges::any_of(*ids, isWritten))
    return std::nullopt;
  std::erase_if(*ids, [&](InodeId id) { return id.birthMdt() != mdt; });
  return inodes.openAmong(*ids);
}

}  // namespace trainfs::client
