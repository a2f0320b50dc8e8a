#include "fuse_client/kernel/streaming.h"

#include <algorithm>

#include "striping/layout.h"

namespace trainfs::client {

bool Streaming::suits(Inode& file) {
  Streamed which = which_;
  std::unique_lock lock(file.mutex);
  if (which == Streamed::kNone || file.wantsPages || !file.layout ||
      file.present().sizeBytes < kFileBytesLeast)
    return false;
  bool firstReader = file.handles == 1 && file.streamedBytes < kPassBytesLeast;
  auto layout = file.layout;
  InodeId parent = file.parent;
  lock.unlock();
  if (auto directory = inodes_.find(parent)) {
    std::lock_guard lock(directory->mutex);
    if (directory->wantsPages) return false;
  }
  return which == Streamed::kAll || (which == Streamed::kAuto && firstReader) ||
         isHere(file.id, *layout);
}

bool Streaming::isHere(InodeId file, const Layout& layout) const {
  auto objects = striping::objectsOf(file, layout, true);
  return !objects.empty() &&
         std::ranges::all_of(objects, [&](auto& placed) { return data_.isLocal(placed.chain); });
}

// In a row: the kernel cuts a small end off each large read into memory that begins within a page.
void Streaming::noteRead(KernelHandle& handle, size_t bytes) {
  handle.file.inode->streamedBytes += bytes;
  if (bytes >= kReadBytesLeast) {
    handle.smallReads = 0;
  } else if (++handle.smallReads == kSmallReadsMax) {
    // The files of a directory are read alike, and often once each.
    if (auto directory = inodes_.find(wantPages(*handle.file.inode))) wantPages(*directory);
  }
}

InodeId Streaming::wantPages(Inode& inode) {
  std::lock_guard lock(inode.mutex);
  inode.wantsPages = true;
  return inode.parent;
}

}  // namespace trainfs::client
