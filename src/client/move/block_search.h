// Asks the OSTs about the blocks of a file, without reading them. The calls block.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "client/move/pending.h"
#include "client/oss/data_client.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::client {

// How the thread of a move sends requests, and waits for them.
struct MoveIo {
  DataClient& data;
  InodeId inode;
  MoveCheck check;
  Unwanted unwanted;
};

using BlockChecksums = std::vector<uint64_t>;  // one for each block of a range

bool hasNoData(std::span<const uint64_t> checksums);
bool hasDownChain(const DataClient& data, InodeId inode, const Layout& layout);

// The checksums that the OSTs store. The range begins at a block border.
Result<BlockChecksums> fetchChecksums(const MoveIo& io, const Layout& layout, FileRange range);
// The offset of the first data in the range, or its end.
Result<uint64_t> findData(const MoveIo& io, const Layout& layout, FileRange range);

}  // namespace trainfs::client
