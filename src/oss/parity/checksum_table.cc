#include "oss/parity/checksum_table.h"

#include <algorithm>
#include <cstddef>

#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

namespace {

// Each witness that agrees counts 1, and each data fragment that does not counts -1.
int supportOf(std::span<const uint64_t> entry, uint64_t block,
              std::span<const ChecksumTable> tables, const ChecksumTable& stored) {
  int support = 0;
  for (const ChecksumTable& table : tables)
    if (std::ranges::equal(table.at(block), entry)) ++support;
  const auto own = stored.at(block);
  for (size_t i = 0; i < entry.size(); ++i)
    if (own[i] != kUnknownChecksum) support += own[i] == entry[i] ? 1 : -1;
  return support;
}

}  // namespace

BlockRange segmentOf(const FragmentShape& shape, uint64_t block) {
  const uint64_t segment = block < shape.blocks() ? block / kSegmentBlocks
                                                  : (block - shape.blocks()) / shape.code().data;
  return {.first = segment * kSegmentBlocks,
          .end = std::min((segment + 1) * kSegmentBlocks, shape.blocks())};
}

ChecksumTable::ChecksumTable(ParityCode code, BlockRange blocks)
    : code_(code),
      blocks_(blocks),
      words_((blocks.end - blocks.first) * code.data, kUnknownChecksum) {}

bool ChecksumTable::areUnanimous(std::span<const ChecksumTable> tables) {
  return tables.size() >= 2 && std::ranges::count(tables[0].words_, kUnknownChecksum) == 0 &&
         std::ranges::all_of(
             tables, [&](const ChecksumTable& table) { return table.words_ == tables[0].words_; });
}

ChecksumTable ChecksumTable::merge(std::span<const ChecksumTable> tables, ChecksumTable stored) {
  for (uint64_t block = stored.blocks_.first; block < stored.blocks_.end; ++block) {
    std::span<const uint64_t> best;
    int bestSupport = 0;
    for (const ChecksumTable& table : tables) {
      if (!table.isKnown(block) || std::ranges::equal(table.at(block), best)) continue;
      const int support = supportOf(table.at(block), block, tables, stored);
      if (support == bestSupport) best = {};  // a tie
      if (support <= bestSupport) continue;
      best = table.at(block);
      bestSupport = support;
    }
    std::ranges::copy(best, stored.at(block).begin());
  }
  return stored;
}

std::span<uint64_t> ChecksumTable::at(uint64_t block) {
  return words().subspan((block - blocks_.first) * code_.data, code_.data);
}

std::span<const uint64_t> ChecksumTable::at(uint64_t block) const {
  return words().subspan((block - blocks_.first) * code_.data, code_.data);
}

bool ChecksumTable::isKnown(uint64_t block) const {
  return std::ranges::count(at(block), kUnknownChecksum) == 0;
}

bool ChecksumTable::isHole(uint32_t fragment, uint64_t block) const {
  if (fragment < code_.data) return at(block)[fragment] == kNoDataChecksum;
  return std::ranges::count(at(block), kNoDataChecksum) == code_.data;
}

bool ChecksumTable::contradicts(uint32_t fragment, uint64_t block, uint64_t checksum) const {
  if (fragment >= code_.data)
    return checksum == kNoDataChecksum && isKnown(block) && !isHole(fragment, block);
  return at(block)[fragment] != kUnknownChecksum && at(block)[fragment] != checksum;
}

}  // namespace trainfs::oss
