// Serves reads from the client's memory, and fetches what will be read next: sequential runs,
// records at equal distances, and the files that prefetchers name. Thread-safe; no call waits.
//
// Data in flight and prefetched data that is still unread are *pieces*. A piece of a file that a
// reader wants retained is in the memory cache and stays there. Any other piece is given once.
// Both are valid only for files that no other client writes, and only if the file has neither
// changed nor been recalled since before they were requested.
#pragma once

#include <sys/uio.h>

#include <array>
#include <atomic>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "client/file/io/file_reads.h"
#include "client/prefetch/read_pattern.h"
#include "client/prefetch/read_window.h"
#include "client/prefetch/small_buffers.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class MemoryCache;

class ReadAhead {
 public:
  // The most that the kernel should read ahead by itself. It reads as much around each page fault.
  static constexpr uint64_t kKernelWindowBytes = 128 * kKiB;
  // Calls of dropOld() that a piece from fetchWhole() outlasts. Other pieces outlast one.
  static constexpr uint64_t kWholeRounds = 12;

  ReadAhead(FileReads& reads, Coherence& coherence, Statistics& statistics);
  ~ReadAhead();

  // How far to read ahead of one reader. Unread pieces take at most kWindows times as much. From
  // kGrowingWindowBytes on, a window grows to fit the link, and the pieces may also take a share
  // of `memoryBytes`.
  void setWindow(uint64_t bytes, uint64_t memoryBytes = 0);
  bool isOn() const { return piecesMax() != 0; }
  bool isHalfFull() const { return 2 * *pieces_ >= piecesMax(); }
  void setMemoryCache(uint64_t limitBytes);
  bool hasMemoryCache() const;
  void setSource(DataSource& source) { below_ = &source; }  // before any read

  enum class Reader : uint8_t {
    kCached,    // it fills the kernel's page cache
    kUncached,  // a handle that may write, or is streamed
    kDirect,    // O_DIRECT: never served from memory
  };
  using Parts = std::span<const iovec>;  // valid until the answer returns
  // As FileReads::read, but the data may be elsewhere than in `into`. `retain`: put what has to be
  // fetched into the memory cache.
  void read(const InodePtr& inode, uint64_t offset, std::span<std::byte> into, Reader reader,
            Answer<Parts> answer, const TransferPtr& transfer = {}, bool retain = false);
  // Prefetches what is missing of the range, as far as the limit of pieces allows.
  void fetch(const InodePtr& inode, Expected expected);
  // Prefetches each file that has no piece yet as one piece, as far as SmallBuffers allows. The
  // requests form one batch. `inFlight` is released when all of them have arrived or failed.
  void fetchWhole(std::span<const InodePtr> files, const std::shared_ptr<void>& inFlight);
  bool hasWhole(InodeId inode);  // such a piece is in flight, or not read completely
  bool mayRead(InodeId inode) const { return reads_.mayRead(inode); }

  // The file has been closed. The memory cache keeps its data, and a piece from fetchWhole() stays.
  void drop(InodeId inode);
  // Drops the patterns of idle readers, and the pieces that existed at the last call. Call it every 5 s.
  void dropOld();

 private:
  static constexpr uint64_t kPieceBytes = kMiB;
  static constexpr uint64_t kWindows = 16, kPiecesMax = 4096;
  static constexpr uint64_t kGrowingWindowBytes = 4 * kMiB;
  static constexpr uint64_t kMemoryShare = 64;
  static constexpr uint64_t kGrownWindows = 4;   // that fit into the limit of pieces
  static constexpr uint64_t kGapPiecesMax = 64;  // in addition, to complete partial hits
  static constexpr size_t kShards = 64, kShardFilesMax = 256;
  // After so many the file is taken to be in this machine's memory, where no wait is to be saved.
  static constexpr uint32_t kReadsAtHand = 32;

  struct Piece;
  struct File;
  struct Sources;
  using PiecePtr = std::shared_ptr<Piece>;
  using Pieces = std::vector<PiecePtr>;

  // Files are divided among the shards, so that reads of different files rarely share a mutex.
  struct Shard {
    Mutex mutex;  // before an inode's and the cache's
    std::unordered_map<InodeId, std::unique_ptr<File>> known GUARDED_BY(mutex);
    std::unordered_map<PiecePtr, InodePtr> underWay GUARDED_BY(mutex);
    uint64_t rounds GUARDED_BY(mutex) = 0;  // of dropOld()
  };

  Shard& shardOf(InodeId inode);
  uint64_t piecesMax() const { return piecesMax_; }
  ReadPattern::Reach reachOf(Inode& inode, FileRange range, Reader reader) const;
  std::optional<DataVersion> versionOf(Inode& inode) const;  // nothing: changing, or released

  // These need the shard's mutex. They append the pieces that must be requested to `fresh`.
  // Null: nothing may be cached.
  File* fileOf(Shard& shard, const InodePtr& inode) REQUIRES(shard.mutex);
  std::optional<Sources> plan(File& file, FileRange range, ReadPattern::Reach reach, Pieces& fresh);
  std::vector<FileRange> take(File& file, Sources& sources);  // returns what is missing
  bool completeSources(File& file, FileRange gap, Sources& sources, Pieces& fresh);
  void prefetch(File& file, Expected expected, Pieces& fresh);
  PiecePtr newPiece(File& file, FileRange range, bool mayUsePool, bool ahead);
  PiecePtr newWholePiece(File& file);
  void start(File& file, const PiecePtr& piece);

  bool give(const Sources& sources, const Answer<Parts>& answer);
  void readNow(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
               Answer<Parts> answer, const TransferPtr& transfer);
  void readBelow(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
                 Answer<size_t> answer, const TransferPtr& transfer);
  DataSource::Request requestFor(const InodePtr& inode, const PiecePtr& piece);
  void ask(const InodePtr& inode, const PiecePtr& piece);
  void arrived(InodeId inode, const PiecePtr& piece, bool good);
  void dropOld(Shard& shard);
  void reportMemoryCache();

  FileReads& reads_;
  DataSource* below_ = &reads_;
  Coherence& coherence_;
  Statistics& statistics_;
  std::atomic<uint64_t> windowBytes_{0}, grownWindowBytesMax_{0}, piecesMax_{0};
  const std::shared_ptr<MemoryCache> cache_;
  const std::shared_ptr<BufferPool> buffers_ =
      std::make_shared<BufferPool>(kPieceBytes + BufferPool::kShiftBytes);
  SmallBuffers smallBuffers_;
  // Pieces that count towards piecesMax() and still have their memory, wherever they are.
  const std::shared_ptr<std::atomic<uint64_t>> pieces_ = std::make_shared<std::atomic<uint64_t>>(0);
  std::array<Shard, kShards> shards_;
};

}  // namespace trainfs::client
