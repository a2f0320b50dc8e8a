// Which readers bypass the kernel's page cache, and which of them use the client's memory cache.
// Only the page cache makes small reads cheap, and mappings need it. The choice is made at open,
// before any read. So by default a file is streamed only if the page cache would not help: it is
// in a local OST's page cache already, or the mount reads too much for it to stay. That ends when
// it is seen to be mapped or read in small pieces. Thread-safe.
#pragma once

#include <algorithm>
#include <atomic>

#include "client/cache/inodes.h"
#include "client/cache/read_view.h"
#include "client/oss/data_client.h"
#include "fuse_client/kernel/kernel_handle.h"
#include "fuse_client/kernel/stream_rule.h"
#include "fuse_client/mount/mount_options.h"

namespace trainfs::client {

class Streaming {
 public:
  Streaming(Inodes& inodes, DataClient& data) : inodes_(inodes), data_(data) {}

  void configure(const ClientOptions& options, bool hasMemoryCache, uint64_t memoryBytes);
  // Sets `streamed` and `retained` of a read-only handle that is counted already.
  void choose(KernelHandle& handle);

  // For each read without O_DIRECT, before it begins. Returns the bytes that are streamed.
  uint64_t noteRead(KernelHandle& handle, FileRange range, bool fillsPages);
  void noteSharedRead(Inode& file, FileRange range);
  // Whether no cache would keep what the handle reads now.
  bool isUncached(const KernelHandle& handle) const;
  // For a program that knows how much it will read. 0: the user has chosen what is streamed.
  uint64_t automaticBudgetBytes() const {
    return which_ == Streamed::kAuto && !hasMinimum_ ? budgetBytes_.load() : 0;
  }
  static bool wantsPages(Inode& file) { return ReadView(file).wantsPages(); }
  void tick() { reads_.tick(); }  // every 5 s, from one thread

 private:
  static constexpr uint64_t kFileBytesLeast = 64 * kMiB;
  static constexpr uint64_t kBudgetBytesLeast = 512 * kMiB;  // unless the user sets it
  static constexpr uint64_t kPassBytesLeast = 32 * kMiB;  // less is a look at a header, an index
  // Shorter reads are faster through the page cache, even if it has to be filled.
  static constexpr size_t kReadBytesLeast = 64 * kKiB;
  static constexpr uint32_t kSmallReadsMax = 64;  // of a handle: a header, an index

  // A smaller `stream_after` lowers the limit in proportion.
  uint64_t largeBytes() const {
    return std::min(kFileBytesLeast, budgetBytes_ / (kBudgetBytesLeast / kFileBytesLeast));
  }
  bool isStreamed(Inode& file, const StreamingBasis& basis, bool isLocal);
  bool isStreamedByHistory(Inode& file, const StreamingBasis& basis, bool isLocal);
  bool isReadOnce(const Inode& file, uint64_t sizeBytes) const;
  // Returns the bytes of the range that are within the file.
  uint64_t addToHistory(Inode& file, uint64_t sizeBytes, FileRange range, bool fillsPages);
  void noteReadSize(KernelHandle& handle, size_t bytes);
  bool isHere(InodeId file, const Layout& layout) const;
  static InodeId wantPages(Inode& inode);  // returns its directory

  Inodes& inodes_;
  DataClient& data_;
  std::atomic<Streamed> which_{Streamed::kNone};
  std::atomic<bool> hasMemoryCache_{false};
  std::atomic<bool> hasMinimum_{false};  // the user has set `stream_min`
  // From this size on, a remote file is streamed whatever its history, and stays in the memory cache.
  std::atomic<uint64_t> retainedBytesLeast_{0};
  std::atomic<uint64_t> budgetBytes_{kBudgetBytesLeast};  // see chooseStreaming()
  LargeReads reads_;
};

}  // namespace trainfs::client
