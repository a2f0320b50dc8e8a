// Repairs a damaged fragment of this member. own_fragment.h describes the results.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "oss/parity/own_fragment.h"

namespace trainfs::oss {

class FragmentRepair {
 public:
  // `fragment` outlives this.
  explicit FragmentRepair(OwnFragment& fragment);

  // Rebuilds the fragment if it is missing or has a wrong length. Otherwise it rewrites the
  // corrupt ones among these blocks.
  Task<Result<bool>> run(std::vector<BlockRange> ranges);

  // For a caller that holds the fragment's lock, and has found its sources.
  Task<Result<BlockMask>> corruptBlocks(uint64_t first, BlockRange range);
  Task<Status> repairWindow(uint64_t first, BlockMask wanted);

 private:
  Task<BlockMask> salvage(uint64_t first, BlockMask wanted, std::span<std::byte> window);
  Task<Status> repairUnits(uint64_t first, BlockMask wanted);
  Task<Status> repairTableBlock(uint64_t block);
  Task<Status> restore(uint64_t block, std::span<const std::byte> data);
  Task<Status> failIfContradicted(uint64_t block);
  Task<Status> overwrite(uint64_t block, std::span<const std::byte> data, uint64_t checksum);

  OwnFragment& fragment_;
  GroupMember& member_;
  ChainEpoch& epoch_;
  FragmentSources& sources_;
  bool isUnsealed_ = false;  // by overwrite()
};

}  // namespace trainfs::oss
