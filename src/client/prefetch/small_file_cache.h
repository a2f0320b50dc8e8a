// The memory layer for small files that a prefetcher has named. It fetches them whole from the
// source below, and serves each byte once: the kernel's page cache has it afterwards.
// Client owns it. Thread-safe; no call waits.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "client/base/statistics.h"
#include "client/base/striped_mutex.h"
#include "client/file/io/file_reads.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class SmallFileCache final : public DataSource {
 public:
  static constexpr uint64_t kFileBytesLimit = kMiB;
  static constexpr uint64_t kBytesMax = 64 * kMiB;
  static constexpr uint64_t kFileBytesLeast = 16 * kKiB;  // that a file counts against this
  static constexpr uint32_t kTicksMax = 12;               // for which a file stays unread

  SmallFileCache(FileReads& reads, Inodes& inodes, Coherence& coherence, Statistics& statistics);

  void setSource(DataSource& source) { below_ = &source; }  // before any read

  void read(InodePtr inode, uint64_t offset, std::span<std::byte> into, Answer<size_t> answer,
            TransferPtr transfer) override;

  // The file's size, or 0 if prefetch() would skip it for another reason than a full cache.
  uint64_t bytesToPrefetch(InodeId file);
  // Requests the files as one batch, without any request to the MDS. `inFlight` is released when
  // all of them have arrived or failed.
  void prefetch(std::span<const InodeId> files, const std::shared_ptr<void>& inFlight = nullptr);
  bool contains(InodeId file) override;

  // Call every few seconds. Drops unread files and idle buffers, and withdraws the requests that
  // were in flight at the last call already.
  void tick();

 private:
  static constexpr size_t kBufferSizes = 7;  // the powers of two from kFileBytesLeast on
  static_assert(kFileBytesLeast << (kBufferSizes - 1) == kFileBytesLimit);

  struct File {
    InodePtr inode;  // only versions of one Inode object compare
    DataVersion version;
    TransferPtr transfer;  // has the memory
    std::shared_ptr<void> inFlight = {};
    std::vector<std::function<void()>> waiting = {};
    uint64_t givenBytes = 0;
    uint32_t ticks = 0;
    bool arrived = false;
  };
  using Files = std::unordered_map<InodeId, File>;
  struct Shard {
    Mutex mutex;  // before an inode's
    Files files GUARDED_BY(mutex);
  };

  std::optional<DataVersion> versionToPrefetch(Inode& inode) const;
  bool isCurrent(const File& file, const InodePtr& inode) const;
  std::optional<Request> begin(const InodePtr& inode, const std::shared_ptr<void>& inFlight);
  void arrived(InodeId id, const TransferPtr& transfer, bool good);
  File remove(Shard& shard, Files::iterator file) REQUIRES(shard.mutex);

  FileReads& reads_;
  Inodes& inodes_;
  Coherence& coherence_;
  Statistics& statistics_;
  DataSource* below_ = &reads_;
  std::array<std::shared_ptr<BufferPool>, kBufferSizes> buffers_;
  std::atomic<uint64_t> countedBytes_{0};
  Stripes<Shard> shards_;
};

}  // namespace trainfs::client
