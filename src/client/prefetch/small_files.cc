#include "client/prefetch/small_files.h"

#include <sys/stat.h>

#include <vector>

#include "client/cache/read_view.h"
#include "striping/layout.h"

namespace trainfs::client {

// An open file is being read or written already. NamesAhead fetches data that is on the MDT.
uint64_t SmallFiles::bytesOf(Inode& inode) const {
  if (!readAhead_.mayRead(inode.id)) return 0;
  return ReadView(inode).smallFileBytes(SmallBuffers::kFileBytesMax, coherence_);
}

uint64_t SmallFiles::bytesToPrefetch(InodeId file) {
  auto inode = isUnread(file) ? nullptr : inodes_.findCached(file);
  if (!inode) return 0;
  const uint64_t bytes = bytesOf(*inode);
  inode.reset();
  inodes_.dropIfUnused(file);
  return bytes;
}

void SmallFiles::prefetch(std::span<const InodeId> files, const std::shared_ptr<void>& inFlight) {
  std::vector<InodePtr> chosen;
  for (const InodeId id : files) {
    auto inode = inodes_.findCached(id);
    if (!inode) continue;
    if (bytesOf(*inode) != 0) chosen.push_back(inode);
    inode.reset();
    inodes_.dropIfUnused(id);  // later, if the kernel never looks it up
  }
  readAhead_.fetchWhole(chosen, inFlight);
}

}  // namespace trainfs::client
