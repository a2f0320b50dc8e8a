// Finds corrupt blocks on the disk, and rewrites them. The Scrubber in oss/control chooses the
// blocks and the pace. Part of an ObjectStore; runs on its reactor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "oss/store/object_cache.h"
#include "oss/store/object_checksums.h"
#include "oss/store/object_state.h"
#include "oss/store/object_syncer.h"
#include "oss/store/store_io.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class BlockScrubber {
 public:
  BlockScrubber(StoreIo& io, ObjectChecksums& checksums, ObjectCache& cache, ObjectSyncer& syncer)
      : io_(io), checksums_(checksums), cache_(cache), syncer_(syncer) {}
  BlockScrubber(const BlockScrubber&) = delete;

  // Compares the blocks on the disk, not those in the page cache, with their
  // checksums. `blocks` is not empty. `room` holds them, and is aligned to 4 KiB.
  Task<Status> verifyOnDisk(ObjectId id, BlockRange blocks, std::span<std::byte> room);

  // Durably rewrites a corrupt block, and its checksum if a few bits of that have flipped.
  // False: `data` does not match the block's checksum.
  Task<Result<bool>> restoreBlock(ObjectId id, uint64_t block, std::span<const std::byte> data);

 private:
  Task<Status> correctChecksum(ObjectState& object, uint64_t block, uint64_t checksum);

  StoreIo& io_;
  ObjectChecksums& checksums_;
  ObjectCache& cache_;
  ObjectSyncer& syncer_;
};

}  // namespace trainfs::oss
