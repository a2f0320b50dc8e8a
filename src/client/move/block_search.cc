#include "client/move/block_search.h"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <utility>

#include "striping/layout.h"
#include "striping/seek.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

bool hasNoData(std::span<const uint64_t> checksums) {
  return std::ranges::all_of(checksums, [](uint64_t each) { return each == kNoDataChecksum; });
}

bool hasDownChain(const DataClient& data, InodeId inode, const Layout& layout) {
  for (const auto& component : layout.components)
    for (const ChainId chain : component.chains)
      if (data.isDown(inode.birthMdt(), chain)) return true;
  return false;
}

Result<BlockChecksums> fetchChecksums(const MoveIo& io, const Layout& layout, FileRange range) {
  BlockChecksums blocks(blockPieces(0, range.lengthBytes), kNoDataChecksum);
  std::vector<SearchPiece> pieces;
  for (const auto& extent : striping::objectRanges(io.inode, layout, range, false))
    pieces.push_back({.extent = extent, .mustExist = striping::exists(layout, extent.object)});
  if (pieces.empty()) return blocks;
  Pending<std::vector<BlockChecksums>> pending;
  io.data.checksums(pieces, pending.completion(), io.unwanted);
  const auto replies = pending.wait(io.check);
  if (!replies) return replies.error();
  for (size_t i = 0; i < pieces.size(); ++i) {
    const auto& extent = pieces[i].extent;
    const auto& reply = replies->at(i);
    if (reply.size() != blockPieces(0, extent.lengthBytes)) return Errno(EPROTO);
    for (size_t block = 0; block < reply.size(); ++block) {
      const uint64_t offset =
          striping::fileOffset(layout, extent.object.component, extent.object.stripe,
                               extent.objectOffsetBytes + (block * kBlockBytes));
      blocks.at((offset - range.offsetBytes) / kBlockBytes) = reply[block];
    }
  }
  return blocks;
}

Result<uint64_t> findData(const MoveIo& io, const Layout& layout, FileRange range) {
  const auto search = striping::searchIn(io.inode, layout, range, Sought::kData, false);
  if (search.ranges.empty()) return search.firstBytes;
  std::vector<SearchPiece> pieces;
  pieces.reserve(search.ranges.size());
  for (const auto& extent : search.ranges)
    pieces.push_back({.extent = extent, .mustExist = striping::exists(layout, extent.object)});
  Pending<std::vector<uint64_t>> pending;
  io.data.seek(std::move(pieces), Sought::kData, pending.completion());
  const auto found = pending.wait(io.check);
  if (!found) return found.error();
  return striping::firstFound(layout, search, *found);
}

}  // namespace trainfs::client
