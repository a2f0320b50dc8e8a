// Reads what the kernel will ask for, and does not read ahead by itself: records at equal
// distances, stripes beyond its window, what goes past its cache, and other files (OpenAhead). Any
// thread; nobody waits.
//
// Only of files that no other client writes. A piece counts as long as the file has not changed,
// nor been recalled, since before it was asked for. It is given once.
#pragma once

#include <sys/uio.h>

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <unordered_map>

#include "client/file/file_io.h"
#include "client/prefetch/read_pattern.h"

namespace trainfs::client {

class ReadAhead {
 public:
  ReadAhead(FileIo& files, Coherence& coherence, Statistics& statistics)
      : files_(files), coherence_(coherence), statistics_(statistics) {}

  // The kernel's own, for one reader. All pieces take kWindows of them at most; so 0: there are
  // none.
  void setWindow(uint64_t bytes) { windowBytes_ = bytes; }
  bool isOn() const { return piecesMax() != 0; }

  enum class Reader : uint8_t {
    kCached,    // the kernel reads ahead by its window
    kUncached,  // a handle that may write, or is streamed
    kDirect,    // O_DIRECT: nothing is read ahead
  };
  using Parts = std::span<const iovec>;  // until the answer returns
  // As FileIo::read, but the data may be elsewhere than in `into`.
  void read(const InodePtr& inode, uint64_t offset, std::span<std::byte> into, Reader reader,
            Answer<Parts> answer, const TransferPtr& transfer = {});
  // What of it is not here yet, as far as there is room.
  void fetch(const InodePtr& inode, Expected expected);

  void drop(InodeId inode);  // nobody has it open any more
  // What was here the last time already, and all patterns: so less is read ahead than a reader has
  // taken in that time. Now and then.
  void dropOld();

 private:
  static constexpr uint64_t kPieceBytes = kMiB;
  static constexpr uint64_t kWindows = 16, kPiecesMax = 4096;
  static constexpr size_t kFilesMax = 1024;
  // After so many the file is taken to be in this machine's memory, where no wait is to be saved.
  static constexpr uint32_t kReadsAtHand = 32;

  struct Version {
    Instant changedAt = 0;
    uint64_t changes = 0, sizeBytes = 0;
    bool operator==(const Version&) const = default;
  };
  // What changes is under mutex_.
  struct Piece {
    FileRange range;
    uint64_t wantedBytes;  // it goes when so many more were read
    std::byte* memory;     // of the transfer
    TransferPtr transfer;
    uint64_t round;
    bool arrived = false, good = false;
    std::vector<std::shared_ptr<void>> awaitedBy = {};
  };
  using PiecePtr = std::shared_ptr<Piece>;
  struct File {
    InodePtr inode;
    Version version;
    ReadPattern pattern = {};
    std::map<uint64_t, PiecePtr> pieces = {};  // by their ends; they do not overlap
  };

  uint64_t piecesMax() const { return std::min(kWindows * windowBytes_ / kPieceBytes, kPiecesMax); }
  ReadPattern::Reach reachOf(Inode& inode, uint64_t offset, Reader reader) const;
  std::optional<Version> versionOf(Inode& inode) const;  // nothing: others may change it
  File* fileOf(const InodePtr& inode);                   // null: nothing is kept. mutex_ held
  static std::vector<PiecePtr> take(File& file,
                                    FileRange range);  // all of it, or none. mutex_ held
  void give(const std::vector<PiecePtr>& pieces, FileRange range, const Answer<Parts>& answer);
  void readNow(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
               Answer<Parts> answer, const TransferPtr& transfer);
  PiecePtr newPiece(FileRange range, uint64_t spareBytes);  // mutex_ held
  void ask(const InodePtr& inode, const PiecePtr& piece);
  void arrived(const PiecePtr& piece, bool good);

  FileIo& files_;
  Coherence& coherence_;
  Statistics& statistics_;
  std::atomic<uint64_t> windowBytes_{0};
  const std::shared_ptr<BufferPool> buffers_ =
      std::make_shared<BufferPool>(kPieceBytes + BufferPool::kShiftBytes);
  // Pieces that have their memory, wherever they are.
  const std::shared_ptr<std::atomic<uint64_t>> pieces_ = std::make_shared<std::atomic<uint64_t>>(0);
  std::mutex mutex_;  // before an inode's
  std::unordered_map<InodeId, File> known_;
  std::unordered_map<PiecePtr, InodePtr> underWay_;
  uint64_t rounds_ = 0;  // of dropOld()
};

}  // namespace trainfs::client
