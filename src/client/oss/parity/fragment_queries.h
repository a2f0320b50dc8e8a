// Checksums, seek and stat of one whole encoded object, also while it is degraded. Each runs one
// request at a time, and waits for members as a read does.
#pragma once

#include <cstdint>
#include <vector>

#include "base/task.h"
#include "client/oss/data_client.h"
#include "client/oss/parity/encoded_call.h"
#include "client/oss/parity/fragment_source.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/result.h"

namespace trainfs::client {

// It must outlive its Tasks.
class FragmentQueries {
 public:
  FragmentQueries(FragmentSource& source, const EncodedCall& call, const ObjectExtent& extent)
      : source_(source),
        call_(call),
        extent_(extent),
        code_(codeOf(extent.chain)),
        shape_(FragmentShape::ofObject(code_, extent.encodedBytes)) {}

  // As in DataClient, for the extent.
  Task<Result<std::vector<uint64_t>>> checksums();
  Task<Result<uint64_t>> seek(Sought sought);
  // It needs only the extent's object and chain.
  Task<Result<ObjectFigures>> stat(bool evicts);
  // For a caller that is about to wait for members after that attempt. True: the members that
  // answer show that the object was destroyed, so the caller's layout is probably old.
  Task<bool> isWaitInVain(uint32_t attempt);

 private:
  // Consecutive rows, with their entries as a table has them.
  struct Rows {
    uint64_t first = 0, count = 0;
    std::vector<uint64_t> entries;
  };

  Task<Result<Rows>> loadRows(uint64_t firstBlock, uint64_t endBlock);
  Task<int> loadFromAny(Rows& rows);
  Task<int> loadFromTable(Rows& rows, uint32_t fragment);
  Task<int> loadFromData(Rows& rows, const GroupState& state, FragmentState worst);
  Task<uint64_t> skipEmptyRows(uint64_t row);
  Task<Result<uint64_t>> seekData(uint32_t fragment, uint64_t offsetBytes);
  Task<int> checkLength(uint32_t fragment);
  Task<Result<ObjectFigures>> statFragment(uint32_t fragment, bool evicts);
  Task<Result<ObjectFigures>> statOnce(bool evicts);
  Task<int> pause();

  uint64_t objectBlocks() const { return (extent_.encodedBytes + kBlockBytes - 1) / kBlockBytes; }
  uint64_t blocksPerRow() const { return code_.data * (kParityUnitBytes / kBlockBytes); }
  uint64_t checksumIn(const Rows& rows, uint64_t block) const;
  ObjectExtent extentIn(uint32_t fragment, uint64_t offsetBytes, uint64_t lengthBytes) const;
  GroupState state() const;

  FragmentSource& source_;
  const EncodedCall& call_;
  const ObjectExtent extent_;
  const ParityCode code_;
  const FragmentShape shape_;
  uint32_t attempt_ = 0;
};

}  // namespace trainfs::client
