// Which readers bypass the kernel's page cache, and which of them use the client's memory cache.
// Only the page cache makes small reads cheap, and mappings need it. The choice is made at open,
// before any read. So by default a file is streamed only if the page cache would not help: it is
// in a local OST's page cache already, or it is too large to stay. That ends when it is seen to be
// mapped or read in small pieces. Thread-safe.
#pragma once

#include <algorithm>
#include <atomic>

#include "client/cache/inodes.h"
#include "client/cache/read_view.h"
#include "client/oss/data_client.h"
#include "fuse_client/kernel/kernel_handle.h"
#include "fuse_client/mount/mount_options.h"

namespace trainfs::client {

class Streaming {
 public:
  Streaming(Inodes& inodes, DataClient& data) : inodes_(inodes), data_(data) {}

  // The size from which a file is not expected to stay in the page cache until its next pass.
  static uint64_t tooLargeFor(uint64_t memoryBytes) {
    return std::max<uint64_t>(memoryBytes / 2, 512 * kMiB);
  }
  void configure(Streamed which, bool hasMemoryCache, uint64_t retainedBytesLeast) {
    retainedBytesLeast_ = retainedBytesLeast;
    which_ = which;
    hasMemoryCache_ = hasMemoryCache;
  }
  // Sets `streamed` and `retained` of a read-only handle that is counted already.
  void choose(KernelHandle& handle);

  // Of a handle that is streamed.
  void noteRead(KernelHandle& handle, size_t bytes);
  // Each mmap(2) of a handle that bypasses the page cache drops the file's pages, also those of
  // other processes.
  void noteMapped(Inode& file) { wantPages(file); }
  static bool wantsPages(Inode& file) {
    return ReadView(file).wantsPages();
  }

 private:
  static constexpr uint64_t kFileBytesLeast = 64 * kMiB;
  static constexpr uint64_t kPassBytesLeast = 32 * kMiB;  // less is a look at a header, an index
  // Shorter reads are faster through the page cache, even if it has to be filled.
  static constexpr size_t kReadBytesLeast = 64 * kKiB;
  static constexpr uint32_t kSmallReadsMax = 64;  // of a handle: a header, an index

  bool isHere(InodeId file, const Layout& layout) const;
  static InodeId wantPages(Inode& inode);  // returns its directory

  Inodes& inodes_;
  DataClient& data_;
  std::atomic<Streamed> which_{Streamed::kNone};
  std::atomic<bool> hasMemoryCache_{false};
  std::atomic<uint64_t> retainedBytesLeast_{0};
};

}  // namespace trainfs::client
