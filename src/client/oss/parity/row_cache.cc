#include "client/oss/parity/row_cache.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "parity/coder.h"

namespace trainfs::client {

namespace {

constexpr uint64_t kRowOverheadBytes = 8 * kKiB;
constexpr uint64_t kSpareBufferBytesMax = 32 * kMiB;

}  // namespace

CachedRow& RowCache::pin(const ObjectExtent& extent, uint64_t row) {
  const auto [entry, isNew] = rows_.try_emplace({extent.object, row});
  CachedRow& cached = entry->second;
  if (cached.pins++ == 0 && !isNew) idle_.erase(cached.idlePlace);
  if (!isNew) return cached;

  const ParityCode code = codeOf(extent.chain);
  const auto shape = FragmentShape::ofObject(code, extent.encodedBytes);
  bytes_ += kRowOverheadBytes;
  trim();
  cached.key = entry->first;
  cached.units.resize(code.fragments());
  for (uint32_t fragment = 0; fragment < code.data; ++fragment) {
    const uint64_t start =
        shape.objectOffset({.fragment = fragment, .offsetBytes = row * kParityUnitBytes});
    CachedRow::Unit& unit = cached.units[fragment];
    for (uint32_t block = 0; block < kBlocksPerUnit; ++block) {
      if (start + (uint64_t{block} * kBlockBytes) < extent.encodedBytes)
        unit.unread |= 1U << block;
      else
        unit.blocks.at(block) = parity::blockOfZeros().data();
    }
  }
  return cached;
}

void RowCache::unpin(CachedRow& row) {
  if (--row.pins > 0) return;
  row.usedAt = std::chrono::steady_clock::now();
  row.idlePlace = idle_.insert(idle_.end(), &row);
  if (std::ranges::all_of(row.units, [](const CachedRow::Unit& unit) { return unit.unread == 0; }))
    drop(row);
  trim();
}

BlockBuffer RowCache::allocate(uint32_t blocks) {
  const uint64_t bytes = uint64_t{blocks} * kBlockBytes;
  bytes_ += bytes;
  trim();
  std::vector<BlockBuffer>& spare = spare_.at(blocks);
  if (spare.empty())
    return {.memory = std::make_unique_for_overwrite<std::byte[]>(bytes), .blocks = blocks};
  BlockBuffer buffer = std::move(spare.back());
  spare.pop_back();
  spareBytes_ -= bytes;
  return buffer;
}

void RowCache::giveBack(BlockBuffer buffer) {
  const uint64_t bytes = uint64_t{buffer.blocks} * kBlockBytes;
  if (bytes == 0) return;
  bytes_ -= bytes;
  if (spareBytes_ + bytes > kSpareBufferBytesMax) return;
  spareBytes_ += bytes;
  std::vector<BlockBuffer>& spare = spare_.at(buffer.blocks);
  spare.push_back(std::move(buffer));
}

void RowCache::expire(std::chrono::steady_clock::time_point usedBefore) {
  while (!idle_.empty() && idle_.front()->usedAt < usedBefore) drop(*idle_.front());
  if (!rows_.empty()) return;
  for (std::vector<BlockBuffer>& spare : spare_) spare.clear();
  spareBytes_ = 0;
}

void RowCache::trim() {
  while (isOverfull() && !idle_.empty()) drop(*idle_.front());
}

void RowCache::drop(CachedRow& row) {
  for (BlockBuffer& buffer : row.buffers) giveBack(std::move(buffer));
  bytes_ -= kRowOverheadBytes;
  idle_.erase(row.idlePlace);
  rows_.erase(rows_.find(row.key));
}

}  // namespace trainfs::client
