// What the servers of a file system have counted: the MDTs' are asked, and MDT0's asks the OSTs'.
// Only for root. Takes a bounded time.
#pragma once

#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

struct ServerStats {
  std::string name;     // trainfs-OST0003; of what cannot be asked at all, the mount's source
  Failure error;        // why there is no text
  std::string text;     // docs/formats/stats.md
};

// Those whose name, with or without the file system's, a pattern of glob(7) matches. None does: no
// answer.
std::vector<ServerStats> askServerStats(const Mount& mount,
                                        const std::vector<std::string>& patterns);

}  // namespace trainfs::tfs
