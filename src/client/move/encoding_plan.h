// Where an encoding puts the bytes of a file. Pure.
//
// A chunk of an encoded layout is one row of its object. The rows of the *file* are thus dealt over
// the stripes, and counted from the start of the encoded component.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "client/oss/parity/row_cache.h"
#include "striping/layout.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::client {

// Consecutive rows of the file.
struct RowWindow {
  uint64_t firstRow = 0, rows = 0;
  std::vector<uint64_t> checksums = {};  // of each block of these whole rows, in file order

  uint64_t endRow() const { return firstRow + rows; }
  std::span<const uint64_t> ofRow(uint64_t row) const {
    const size_t blocks = checksums.size() / rows;
    return std::span(checksums).subspan((row - firstRow) * blocks, blocks);
  }
};

// What a window has of one object: the same consecutive blocks of each fragment.
struct TablePart {
  uint32_t stripe = 0;
  uint64_t firstBlock = 0, blocks = 0;
  std::vector<uint64_t> table = {};  // as a parity fragment stores it
};

// Consecutive blocks that have data.
struct BlockRun {
  uint64_t offsetBytes = 0, lengthBytes = 0;
};
std::vector<BlockRun> runsWithData(std::span<const uint64_t> checksums);

// Stands for the checksums of all blocks of a fragment's units. Holes add nothing.
class FragmentDigest {
 public:
  void add(uint64_t firstBlock, std::span<const uint64_t> checksums);
  friend bool operator==(const FragmentDigest&, const FragmentDigest&) = default;

 private:
  uint64_t sum_ = 0;
};

class EncodingPlan {
 public:
  // Whether `target` is a placed, encoded layout for a file of that size.
  static bool suits(const Layout& target, uint64_t sizeBytes);
  // The other members need a target that suits.
  EncodingPlan(InodeId inode, Layout target);

  const Layout& target() const { return target_; }
  ParityCode code() const { return target_.code; }
  uint32_t stripes() const { return static_cast<uint32_t>(objects_.size()); }
  uint64_t rowBytes() const { return code().data * kParityUnitBytes; }
  uint64_t rows() const;
  uint64_t rowAt(uint64_t fileOffsetBytes) const;
  // It stops at the end of the file.
  FileRange rangeOf(uint64_t firstRow, uint64_t rows) const;
  uint32_t stripeOf(uint64_t row) const { return static_cast<uint32_t>(row % stripes()); }
  uint64_t firstBlockOf(uint64_t row) const { return row / stripes() * kBlocksPerUnit; }
  FragmentShape shapeOf(uint32_t stripe) const;

  // The fragments of all objects are numbered, one object after the other.
  size_t fragments() const { return objects_.size() * code().fragments(); }
  size_t numberOf(uint32_t stripe, uint32_t fragment) const {
    return (size_t{stripe} * code().fragments()) + fragment;
  }
  uint64_t lengthOf(size_t number) const;
  ObjectExtent extentOf(size_t number, uint64_t offsetBytes = 0, uint64_t lengthBytes = 0) const;

  // One for each object that has data in the window.
  std::vector<TablePart> tablesOf(const RowWindow& window) const;

 private:
  uint64_t startBytes() const { return target_.components.back().startBytes; }

  Layout target_;
  std::vector<striping::PlacedObject> objects_;  // by stripe
};

}  // namespace trainfs::client
