// The files with an origin that may have data in the cluster. With it, a scan for releasable files
// does not read the released ones again. It only saves work: each file that it names is read from
// the store. Pure, and owned by the MDS event loop. See "Release" in docs/design/buckets.md.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::mds {

class ResidentIndex {
 public:
  static constexpr uint64_t kChunkInodes = 1024;  // one bit each
  // About 180 MiB, for 10^9 inode numbers. With more, the index covers nothing any more.
  static constexpr size_t kChunksMax = size_t{1} << 20;

  explicit ResidentIndex(size_t chunksMax = kChunksMax) : chunksMax_(chunksMax) {}

  void add(InodeId file);
  void remove(InodeId file);

  // The index has every such file up to this inode number.
  InodeId covered() const { return isFull_ ? kNoInode : covered_; }
  // The caller has added the files in (after, last].
  void cover(InodeId after, InodeId last);
  // Makes the next scan read all origins.
  void uncover() { covered_ = kNoInode; }

  // The first `most` files in (after, covered()], in the order of their numbers.
  std::vector<InodeId> list(InodeId after, size_t most) const;

 private:
  static constexpr uint64_t kWordBits = 64;
  using Chunk = std::array<uint64_t, kChunkInodes / kWordBits>;

  size_t chunksMax_;
  std::map<uint64_t, Chunk> chunks_;  // by inode number / kChunkInodes; none is empty
  InodeId covered_;
  bool isFull_ = false;
};

}  // namespace trainfs::mds
