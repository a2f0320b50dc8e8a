// Finds the blocks of a fragment of this member that match their own checksums, but not the other
// fragments. own_fragment.h describes the results.
#pragma once

#include <cstdint>
#include <vector>

#include "oss/parity/fragment_repair.h"
#include "oss/parity/own_fragment.h"

namespace trainfs::oss {

class FragmentComparison {
 public:
  // `fragment` outlives this.
  explicit FragmentComparison(OwnFragment& fragment);

  // Compares the length with the other fragments', and a data fragment's checksums or a parity
  // fragment's table with the checksums from encoding. It also computes a sample of the parity
  // again. It repairs what differs. EINPROGRESS: the object is being encoded.
  Task<Result<bool>> run();

 private:
  Task<Result<bool>> compareBlocks();
  Task<bool> hasHealed();
  Task<Result<std::vector<uint64_t>>> differingBlocks();
  Task<Result<bool>> addWrongParity(const BlockSet& unproven, std::vector<uint64_t>& blocks);

  OwnFragment& fragment_;
  GroupMember& member_;
  ChainEpoch& epoch_;
  FragmentSources& sources_;
  FragmentRepair repair_;
};

}  // namespace trainfs::oss
