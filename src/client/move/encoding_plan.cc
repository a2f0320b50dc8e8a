#include "client/move/encoding_plan.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>

#include "striping/encoding.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

static_assert(std::endian::native == std::endian::little, "tables are stored as they are");

std::vector<BlockRun> runsWithData(std::span<const uint64_t> checksums) {
  std::vector<BlockRun> runs;
  for (size_t block = 0; block < checksums.size(); ++block) {
    if (checksums[block] == kNoDataChecksum) continue;
    if (block == 0 || checksums[block - 1] == kNoDataChecksum)
      runs.push_back({.offsetBytes = block * kBlockBytes});
    runs.back().lengthBytes += kBlockBytes;
  }
  return runs;
}

void FragmentDigest::add(uint64_t firstBlock, std::span<const uint64_t> checksums) {
  for (size_t i = 0; i < checksums.size(); ++i) {
    const std::array<uint64_t, 2> words{firstBlock + i, checksums[i]};
    if (checksums[i] != kNoDataChecksum) sum_ += blockSum(words.data(), sizeof words);
  }
}

bool EncodingPlan::suits(const Layout& target, uint64_t sizeBytes) {
  if (!target.isEncoded() || !striping::checkLayout(target).empty()) return false;
  const Component& encoded = target.components.back();
  return target.encodedBytes == sizeBytes && encoded.instantiated() &&
         encoded.startBytes % kBlockBytes == 0 &&
         encoded.stripeBytes == target.code.data * kParityUnitBytes;
}

EncodingPlan::EncodingPlan(InodeId inode, Layout target)
    : target_(std::move(target)), objects_(striping::objectsOf(inode, target_, false)) {}

uint64_t EncodingPlan::rows() const {
  return target_.encodedBytes <= startBytes() ? 0 : rowAt(target_.encodedBytes - 1) + 1;
}

uint64_t EncodingPlan::rowAt(uint64_t fileOffsetBytes) const {
  return (fileOffsetBytes - startBytes()) / rowBytes();
}

FileRange EncodingPlan::rangeOf(uint64_t firstRow, uint64_t rows) const {
  const uint64_t begin = startBytes() + (firstRow * rowBytes());
  return {.offsetBytes = begin,
          .lengthBytes = std::min(rows * rowBytes(), target_.encodedBytes - begin)};
}

FragmentShape EncodingPlan::shapeOf(uint32_t stripe) const {
  return FragmentShape::ofObject(code(),
                                 striping::encodedObjectBytes(target_, objects_.at(stripe).object));
}

uint64_t EncodingPlan::lengthOf(size_t number) const {
  return shapeOf(static_cast<uint32_t>(number / code().fragments()))
      .lengthBytes(static_cast<uint32_t>(number % code().fragments()));
}

ObjectExtent EncodingPlan::extentOf(size_t number, uint64_t offsetBytes,
                                    uint64_t lengthBytes) const {
  const auto& placed = objects_.at(number / code().fragments());
  return {.object = fragmentId(placed.object, static_cast<uint32_t>(number % code().fragments())),
          .chain = placed.chain,
          .objectOffsetBytes = offsetBytes,
          .lengthBytes = lengthBytes};
}

std::vector<TablePart> EncodingPlan::tablesOf(const RowWindow& window) const {
  std::vector<TablePart> parts;
  const uint64_t firstsEnd = std::min(window.endRow(), window.firstRow + stripes());
  for (uint64_t first = window.firstRow; first < firstsEnd; ++first) {
    TablePart part{.stripe = stripeOf(first), .firstBlock = firstBlockOf(first)};
    for (uint64_t row = first; row < window.endRow(); row += stripes()) {
      const auto checksums = window.ofRow(row);
      for (uint64_t block = 0; block < kBlocksPerUnit; ++block)
        for (uint64_t fragment = 0; fragment < code().data; ++fragment)
          part.table.push_back(checksums[(fragment * kBlocksPerUnit) + block]);
      part.blocks += kBlocksPerUnit;
    }
    if (std::ranges::any_of(part.table, [](uint64_t each) { return each != kNoDataChecksum; }))
      parts.push_back(std::move(part));
  }
  return parts;
}

}  // namespace trainfs::client
