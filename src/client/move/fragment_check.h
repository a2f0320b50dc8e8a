// One comparison of the sealed fragments of a file with its source, and with what the encoder has
// computed. Belongs to the thread of the move, and blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "client/move/block_search.h"
#include "client/move/encoding_plan.h"
#include "parity/block_recovery.h"
#include "trainfs/result.h"

namespace trainfs::client {

// The calls fail with the error of a request, or with EIO if they find a difference.
class FragmentCheck {
 public:
  FragmentCheck(MoveIo io, const EncodingPlan& plan);

  Status checkLengths();
  // Call it for each window that has data, in ascending order.
  Status checkWindow(const RowWindow& window);
  // Call it last. `computed` has a digest for each fragment of the plan.
  Status checkDigests(std::span<const FragmentDigest> computed);

  // Empty unless a difference was found.
  const std::string& difference() const { return difference_; }

 private:
  // Of each object with data, one block is decoded with each parity fragment, and then another one
  // after this many.
  static constexpr uint64_t kBlocksPerSample = 64 * kBlocksPerUnit;

  Status checkChecksums(std::span<const TablePart> parts);
  Status checkTables(std::span<const TablePart> parts);
  Status decodeSample(const TablePart& part);
  Errno differs(size_t number, const char* what);

  const MoveIo io_;
  const EncodingPlan& plan_;
  parity::BlockRecovery recovery_;
  std::vector<FragmentDigest> stored_;  // by fragment of the plan
  std::vector<uint64_t> nextSample_;    // by stripe: a block
  std::string difference_;
};

}  // namespace trainfs::client
