// The steps of a scrub that run on the data worker that owns the object.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "oss/data/data_worker.h"

namespace trainfs::oss {

inline constexpr uint64_t kScrubPieceBlocks = 16;

struct alignas(4096) ScrubBuffer {
  std::array<std::byte, kScrubPieceBlocks * kBlockBytes> bytes;
};

struct ScrubStep {
  int error = 0;                 // EIO: corrupt beyond repair. After other errors, try again.
  std::optional<ChainId> chain;  // of a replica that was corrupt or was compared
  bool foundCorrupt = false;     // without an error, it has been repaired
  bool resigned = false;  // the OST has left the chain, so that a resync replaces the replica

  // Only from scrubPiece():
  bool absent = false;     // deleted, a lost single copy, or an unsealed fragment
  uint64_t bytes = 0;      // read
  uint64_t nextBlock = 0;  // where the next piece begins
  uint64_t endBlock = 0;   // of the object; 0 if that is unknown

  // Only from scrubCopies(): the epoch in which the comparison began.
  ChainEpochPtr epoch;
};

// The current epoch; null if the OST does not know the chain. Any thread.
ChainEpochPtr chainEpochOf(const Ost& ost, ChainId chain);

// Verifies and repairs the first piece from `block` on that is not a hole. `ost` is the OST's
// number in this process.
Task<ScrubStep> scrubPiece(DataWorker& worker, uint32_t ost, ObjectId object, uint64_t block,
                           std::shared_ptr<ScrubBuffer> buffer);

// Compares the replicas of the object; does nothing for a single copy. ESTALE if this OST is not
// the head. A fragment is compared with the others of its object.
Task<ScrubStep> scrubCopies(DataWorker& worker, uint32_t ost, ObjectId object);

// Rebuilds a fragment that Groups::findMissing() has returned.
Task<ScrubStep> scrubMissingFragment(DataWorker& worker, uint32_t ost, ChainId group,
                                     ObjectId fragment);

}  // namespace trainfs::oss
