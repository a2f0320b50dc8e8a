// What ReadAhead records of each file and of its pieces. Only read_ahead.cc includes this.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "client/memory_cache/memory_cache.h"
#include "client/prefetch/read_ahead.h"

namespace trainfs::client {

// The Inode owns this, because versions of different Inode objects cannot be compared.
struct RetainedData {
  RetainedData(const DataVersion& ofVersion, std::shared_ptr<MemoryCache> cache)
      : version(ofVersion), cached(std::move(cache), ofVersion.sizeBytes) {}
  const DataVersion version;
  MemoryCache::File cached;
};

// What changes is under the mutex of its file's shard.
struct ReadAhead::Piece {
  MemoryCache::Block block;                // its `memory` is null if the pool has provided it
  std::shared_ptr<RetainedData> retained;  // where it goes when it has arrived, or null
  std::byte* memory = nullptr;             // of the transfer
  TransferPtr transfer;
  ReadWindow::Request request;
  uint64_t round = 0;
  bool ahead = false;
  bool isWhole = false;      // from fetchWhole()
  uint64_t wantedBytes = 0;  // it goes when so many more were read
  bool arrived = false, good = false;
  std::vector<std::shared_ptr<void>> awaitedBy;

  FileRange range() const { return block.range; }
  // Until the cache has it, other readers find it only as a piece.
  bool isSpent() const { return wantedBytes == 0 && (arrived || !retained); }
  bool isOldIn(uint64_t now) const {
    return round + (isWhole && arrived ? kWholeRounds : 1) <= now;
  }
};

struct ReadAhead::File {
  Shard& shard;
  InodePtr inode;
  DataVersion version;
  bool hasRetainingReader = false;
  bool retains = false;     // what is fetched for the present read
  bool fillsPages = false;  // the present read does
  ReadPattern pattern = {};
  ReadWindow window = {};
  std::map<uint64_t, PiecePtr> pieces = {};  // by their ends; they do not overlap

  bool hasWhole() const { return !pieces.empty() && pieces.begin()->second->isWhole; }

  // Random page faults stay in the page cache alone: a second copy would only cost new memory.
  bool shouldRetain(FileRange range, Reader reader) const {
    return hasRetainingReader && (reader != Reader::kCached || pattern.continuesRun(range));
  }

  // The cache stores whole pages, which bounds its number of entries.
  FileRange toFetch(FileRange range) const {
    const uint64_t unit = retains ? Segment::kPageBytes : 1;
    const uint64_t end = std::min((range.endBytes() + unit - 1) / unit * unit, version.sizeBytes);
    const uint64_t begin = std::min(range.offsetBytes / unit * unit, end);
    return {begin, end - begin};
  }

  // A reader that skips gaps leaves pieces behind that it has not read completely.
  void dropPassed(uint64_t offset) {
    const auto before = [this, offset](uint64_t pieceCount) {
      return pieces.upper_bound(offset - std::min(offset, pieceCount * kPieceBytes));
    };
    for (auto at = before(4), end = before(2); at != end;) {
      const Piece& piece = *at->second;
      const bool passed = piece.arrived && piece.wantedBytes < piece.range().lengthBytes;
      at = passed ? pieces.erase(at) : std::next(at);
    }
  }
};

// Where the data of one read is.
struct ReadAhead::Sources {
  FileRange range;
  Pieces pieces = {};
  std::vector<MemoryCache::Block> blocks = {};
};

}  // namespace trainfs::client
