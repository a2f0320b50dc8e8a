// The blocks that degraded reads have fetched, by row. Encoded objects never change, so an entry is
// never stale. No I/O and no lock: the owner serializes all calls.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::client {

inline constexpr uint32_t kBlocksPerUnit = kParityUnitBytes / kBlockBytes;
using UnitBlocks = uint32_t;  // one bit for each block of a unit
inline constexpr UnitBlocks kWholeUnit = (1U << kBlocksPerUnit) - 1;

constexpr UnitBlocks blockRun(uint32_t first, uint32_t count) {
  return ((1U << count) - 1) << first;
}

struct BlockBuffer {
  std::unique_ptr<std::byte[]> memory;
  uint32_t blocks = 0;
};

struct CachedRow {
  using Key = std::pair<ObjectId, uint64_t>;  // the whole object, and the row's number
  struct Unit {
    // Null: absent. The memory never changes, and stays while the row is pinned.
    std::array<const std::byte*, kBlocksPerUnit> blocks{};
    UnitBlocks coming = 0;
    UnitBlocks unread = 0;  // of a data fragment: no read has reached the block's end yet
    // Of a parity fragment: the row's part of its table. It does not change once it is there.
    std::vector<uint64_t> table;
    bool isTableComing = false;
  };

  Key key;
  std::vector<Unit> units;  // by fragment
  std::vector<BlockBuffer> buffers;
  uint32_t pins = 0;
  std::chrono::steady_clock::time_point usedAt;
  std::list<CachedRow*>::iterator idlePlace;  // only without pins
};

class RowCache {
 public:
  // Rows without pins leave when the cache has more than `bytesMax`.
  explicit RowCache(uint64_t bytesMax) : bytesMax_(bytesMax) {}

  // A new row has the zeros beyond the object's end. `extent` names the whole object.
  CachedRow& pin(const ObjectExtent& extent, uint64_t row);
  // A row that was read completely leaves with its last pin.
  void unpin(CachedRow& row);

  // It counts as cached until it is given back. A row gives back its own `buffers`.
  BlockBuffer allocate(uint32_t blocks);
  void giveBack(BlockBuffer buffer);

  bool isOverfull() const { return bytes_ > bytesMax_; }
  bool isEmpty() const { return rows_.empty(); }
  void expire(std::chrono::steady_clock::time_point usedBefore);

 private:
  void trim();
  void drop(CachedRow& row);

  const uint64_t bytesMax_;
  uint64_t bytes_ = 0;
  std::map<CachedRow::Key, CachedRow> rows_;
  std::list<CachedRow*> idle_;  // the least recently used first
  // By their blocks. Fresh memory costs a page fault for every 4 KiB, which is more than decoding.
  std::array<std::vector<BlockBuffer>, kBlocksPerUnit + 1> spare_;
  uint64_t spareBytes_ = 0;
};

}  // namespace trainfs::client
