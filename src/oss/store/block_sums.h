// The sums of one object's 64 KiB blocks, as far as they are known, in chunks as they are stored.
// Pure bookkeeping: what each change of the object does to them. Belongs to one data worker.
//
// A block's sum covers the bytes it has, so that of the last block may cover less than 64 KiB. A
// block that was changed in part is unknown until somebody reads it and calls set(). A chunk that
// is neither in memory nor in the index holds blocks of zeros only, so holes cost nothing.
//
// Blocks in doubt are those whose sum in the index says nothing: what was being changed when the
// server crashed. They are unknown when their chunk comes to memory.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::oss {

// So that a full chunk with its head fits into one page of LMDB.
inline constexpr uint64_t kChunkBlocks = 504;

struct BlockRange {
  uint64_t first = 0;
  uint64_t end = ~uint64_t{0};  // one past the last
  bool empty() const { return first >= end; }
  bool contains(BlockRange other) const {
    return other.empty() || (first <= other.first && other.end <= end);
  }
  friend bool operator==(const BlockRange&, const BlockRange&) = default;
};

inline uint64_t blocksOf(uint64_t sizeBytes) {
  return sizeBytes / kBlockBytes + (sizeBytes % kBlockBytes != 0);
}
inline uint64_t chunksOf(uint64_t sizeBytes) {
  return (blocksOf(sizeBytes) + kChunkBlocks - 1) / kChunkBlocks;
}
inline uint64_t chunkOfBlock(uint64_t block) {
  return block / kChunkBlocks;
}

// Of 64 KiB of zeros.
uint64_t zeroBlockSum();

class BlockSums {
 public:
  enum class State : uint8_t {
    kStored,  // as the index has it
    kFresh,   // known, but not stored yet
    kUnknown,
  };
  struct Chunk {
    std::vector<uint64_t> sums;  // from the chunk's first block on; the rest are zero blocks
    std::vector<State> states;   // as long as sums
    bool changed = false;        // differs from what the index has
  };

  // Before a function is called that looks at or changes blocks of a chunk, it must be there.
  bool has(uint64_t chunk) const { return chunks_.contains(chunk); }
  // `sums`: as the index has them, of an object of `sizeBytes`.
  void load(uint64_t chunk, std::vector<uint64_t> sums, uint64_t sizeBytes);

  // Before any chunk is here: these blocks are in doubt, and all from `knownEnd` on.
  void doubt(BlockRange changed, uint64_t knownEnd);
  void doubtAll();  // also forgets what is here
  void trustAll() { changed_ = {0, 0}, knownEnd_ = ~uint64_t{0}; }
  bool inDoubt() const { return !changed_.empty() || knownEnd_ != ~uint64_t{0}; }
  bool allInDoubt() const { return changed_ == BlockRange{}; }
  // Some of a chunk, or all of it: then the index says nothing of it.
  bool isPartInDoubt(uint64_t chunk) const;
  bool isWholeInDoubt(uint64_t chunk) const;
  // The chunks of which the index may have something that is to be forgotten.
  BlockRange wholeChunksInDoubt() const;
  // Chunks that are in doubt only in part are among these.
  std::array<uint64_t, 3> edgesOfDoubt() const;

  // Nothing: unknown.
  std::optional<uint64_t> get(uint64_t block) const;
  State stateOf(uint64_t block) const;
  void set(uint64_t block, uint64_t sum);

  // [offset, offset+length) was written and `pieceSums` are the sums of its pieces; the object was
  // oldSize bytes long and now is newSize. Chunks needed: of the pieces, of block(oldSize - 1).
  void wrote(FileRange range, const uint64_t* pieceSums, uint64_t oldSizeBytes,
             uint64_t newSizeBytes);
  // Nobody knows what became of the range. Chunks needed: as for wrote.
  void lost(FileRange range, uint64_t oldSizeBytes, uint64_t newSizeBytes);
  // Zeros were put in, within the object's size. Chunks needed: those covered in part; the others
  // are dropped.
  void punched(FileRange range, uint64_t sizeBytes);
  // Chunks needed: of the last block of the smaller and of the new size.
  void resized(uint64_t oldSizeBytes, uint64_t newSizeBytes);

  const std::map<uint64_t, Chunk>& chunks() const { return chunks_; }
  // The next block at or after `block` that is unknown, in a chunk that is here.
  std::optional<uint64_t> nextUnknown(uint64_t block) const;
  size_t changedChunks() const;
  // What a chunk's record holds: its sums without the zero blocks at its end.
  static std::vector<uint64_t> stored(const Chunk& chunk);
  void markStored();
  void clear() { chunks_.clear(); }

 private:
  const Chunk& chunkAt(uint64_t block) const;
  Chunk& chunkAt(uint64_t block);
  void put(uint64_t block, uint64_t sum, State state);
  void grew(uint64_t oldSizeBytes, uint64_t newSizeBytes);
  bool isInDoubt(uint64_t block) const;

  std::map<uint64_t, Chunk> chunks_;
  BlockRange changed_{0, 0};          // in doubt
  uint64_t knownEnd_ = ~uint64_t{0};  // and from here on
};

}  // namespace trainfs::oss
