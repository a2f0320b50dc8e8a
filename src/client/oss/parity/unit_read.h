// The part of a degraded read that lies in one unit: what it has found out about the fragments, and
// its next steps. No I/O and no lock; see DegradedReads.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "client/oss/parity/block_plan.h"
#include "client/oss/parity/encoded_call.h"
#include "client/oss/parity/fragment_source.h"
#include "client/oss/parity/row_cache.h"
#include "parity/block_recovery.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {

// The extent is of a whole object. It is not empty, and lies within one unit and within the object.
struct UnitPiece {
  ObjectExtent extent;
  std::span<std::byte> data;

  FragmentShape shape() const {
    return FragmentShape::ofObject(codeOf(extent.chain), extent.encodedBytes);
  }
  FragmentShape::Place place() const { return shape().placeOf(extent.objectOffsetBytes); }
};

class UnitRead {
 public:
  // A block that can be copied or decoded now, from memory of the pinned row.
  struct Delivery {
    uint32_t block = 0;
    std::array<const std::byte*, kFragmentsMax> have{};
    std::vector<std::span<const uint64_t>> checksums;  // from each table; none: it is a copy
    uint32_t present = 0;
    BlockBuffer buffer;  // for decoding, if the caller wants only a part of the block
    bool isGood = false;
  };
  struct Steps {
    std::vector<Delivery> deliveries;
    std::array<UnitBlocks, kFragmentsMax> runs{}, singles{};  // to fetch, by fragment
    uint32_t tables = 0;                                      // to fetch: a bit for each fragment
    bool awaitsFetch = false, fails = false;
  };

  UnitRead(EncodedCallPtr call, const UnitPiece& piece);

  const EncodedCallPtr& call() const { return call_; }
  const UnitPiece& piece() const { return piece_; }
  uint64_t row() const { return place_.offsetBytes / kParityUnitBytes; }
  uint32_t attempt() const { return attempt_; }
  bool isDone() const { return left_ == 0; }
  // The most that it adds to the cache.
  uint64_t costBytes() const;

  // Any read of these blocks, or of that table, has failed with a fragment error.
  void blocksFailed(uint32_t fragment, UnitBlocks blocks, int error);
  void tableFailed(uint32_t fragment, int error);
  // Members may have returned, and blocks may have been repaired.
  void startNextAttempt();

  Steps plan(const CachedRow& row, const GroupState& state, RowCache& cache) const;
  // Fills the caller's memory. It uses nothing that other threads change.
  void deliver(Delivery& delivery, parity::BlockRecovery& recovery) const;
  void noteDelivery(Delivery& delivery, CachedRow& row, RowCache& cache);

 private:
  struct Overlap {
    uint64_t skipBytes = 0;  // of the block
    std::span<std::byte> data;
  };
  Overlap overlapWith(uint32_t block) const;
  BlockColumn columnAt(uint32_t block, const CachedRow& row, const GroupState& state) const;
  Delivery deliveryOf(uint32_t block, const CachedRow& row, bool decodes) const;

  const EncodedCallPtr call_;
  const UnitPiece piece_;
  const ParityCode code_;
  const FragmentShape::Place place_;
  UnitBlocks left_ = 0;
  uint32_t attempt_ = 0;
  struct Failures {
    std::array<UnitBlocks, kFragmentsMax> doubtful{}, bad{};
    uint32_t down = 0, badTables = 0;                   // one bit for each fragment
    std::array<uint32_t, kBlocksPerUnit> failedWith{};  // see BlockColumn
  } failures_;
};

}  // namespace trainfs::client
