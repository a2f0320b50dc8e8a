#include "fuse_client/kernel/streaming.h"

#include <algorithm>

#include "client/cache/read_view.h"
#include "striping/layout.h"

namespace trainfs::client {

// A local file is in its OST's page cache. Without a memory cache, a remote file that has a second
// reader goes into the page cache (as in 2Q: Johnson and Shasha, VLDB 1994).
void Streaming::choose(KernelHandle& handle) {
  Inode& file = *handle.file.inode;
  const Streamed which = which_;
  const bool retains = which == Streamed::kAuto && hasMemoryCache_;
  if (which == Streamed::kNone) return;
  const auto basis = ReadView(file).streamingBasis();
  if (!basis) return;
  const bool large = basis->sizeBytes >= kFileBytesLeast;
  const bool retainable = retains && basis->sizeBytes >= retainedBytesLeast_;
  if (!large && !retainable) return;
  const bool firstReader = basis->handles == 1 && basis->streamedBytes < kPassBytesLeast;
  if (auto directory = inodes_.find(basis->parent); directory && wantsPages(*directory)) return;
  const bool local = isHere(file.id, *basis->layout);
  handle.retained = retainable && !local;
  if (local || which == Streamed::kAll)
    handle.streamed = large;
  else
    handle.streamed = retains ? retainable : which == Streamed::kAuto && firstReader;
}

bool Streaming::isHere(InodeId file, const Layout& layout) const {
  auto objects = striping::objectsOf(file, layout, true);
  return !objects.empty() &&
         std::ranges::all_of(objects, [&](auto& placed) { return data_.isLocal(placed.chain); });
}

// In a row: the kernel cuts a small end off each large read into memory that begins within a page.
void Streaming::noteRead(KernelHandle& handle, size_t bytes) {
  handle.file.inode->hints.streamedBytes += bytes;
  if (bytes >= kReadBytesLeast) {
    handle.smallReads = 0;
  } else if (++handle.smallReads == kSmallReadsMax) {
    // The files of a directory are read alike, and often once each.
    if (auto directory = inodes_.find(wantPages(*handle.file.inode))) wantPages(*directory);
  }
}

InodeId Streaming::wantPages(Inode& inode) {
  return ReadView(inode).markWantsPages();
}

}  // namespace trainfs::client
