// Loads the checksums of objects from the index, computes unknown ones from the files, and verifies
// blocks against known ones. Callers pin and load the object. Part of an ObjectStore; runs on its
// reactor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <unordered_map>
#include <vector>

#include "oss/loop/reactor.h"
#include "oss/store/object_state.h"
#include "oss/store/store_io.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class ObjectChecksums {
 public:
  static constexpr size_t kPieceBlocks = 16;  // summed with one read

  ObjectChecksums(Reactor& reactor, StoreIo& io);
  ObjectChecksums(const ObjectChecksums&) = delete;

  Status ensureChunks(ObjectState& object, uint64_t firstBlock, uint64_t endBlock);
  Result<std::vector<uint64_t>> storedSums(const ObjectState& object, uint64_t chunk);

  Task<Status> sumPiece(ObjectState& object, uint64_t block);
  Task<Status> sumAhead(ObjectState& object);
  Task<Status> sumUnknown(ObjectState& object);
  // Verifies a block within the object, and returns its checksum when padded with zeros. The caller
  // locks the block.
  Task<Result<uint64_t>> paddedChecksum(ObjectState& object, uint64_t block);

  // Logs a mismatch, and returns EIO for it.
  Status compare(const ObjectState& object, uint64_t block, uint64_t found, uint64_t known) const;
  // Before [offset, end) changes, growth included: of the blocks at both edges.
  Task<Status> verifyEdges(ObjectState& object, uint64_t offsetBytes, uint64_t endBytes);

  Unproven knownUnproven(const ObjectState& object);
  void addUnproven(ObjectId id, BlockRange blocks) { unproven_[id].add(blocks); }
  // Call this when the index has the list, or the object is gone.
  void dropUnproven(ObjectId id) { unproven_.erase(id); }

 private:
  static constexpr uint32_t kScratchMax = 4;

  Status findDoubtful(ObjectState& object);
  template <typename Use>
  Task<Status> readPiece(ObjectState& object, uint64_t offsetBytes, size_t bytes, Use use);
  Task<Status> verifyBlock(ObjectState& object, uint64_t block);

  StoreIo& io_;
  // Those that are not in the index yet. Only dirty objects have any, which `dirtyObjects` limits.
  std::unordered_map<ObjectId, BlockSet> unproven_;
  // A piece each, for re-reading what is to be summed. Who has it waits for the disk only: see
  // BufferPool.
  Permits scratchPermits_;
  std::vector<std::unique_ptr<std::byte[]>> scratch_;
};

}  // namespace trainfs::oss
