// The checksums from encoding for one segment of an encoded object, and how a member chooses them
// when their witnesses disagree. Pure. docs/formats/parity.md has the stored form.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "oss/store/block_set.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::oss {

// The table of a segment fills one block for each data fragment, so no entry spans two segments.
inline constexpr uint64_t kSegmentBlocks = kBlockBytes / sizeof(uint64_t);
// Stands for a checksum that is lost, also on disk. No block is expected to match it.
inline constexpr uint64_t kUnknownChecksum = 0xdbdbdbdbdbdbdbdb;

// A part of a table like this may also be unwritten.
bool hasOnlyHoles(std::span<const uint64_t> words);

// The segment that has this block of a fragment's units, or whose table has this later block.
BlockRange segmentOf(const FragmentShape& shape, uint64_t block);

class ChecksumTable {
 public:
  // All checksums are unknown.
  ChecksumTable(ParityCode code, BlockRange blocks);

  // Whether two of the tables are complete and all are equal. merge() then needs no `stored`.
  static bool areUnanimous(std::span<const ChecksumTable> tables);
  // `tables` are those of parity fragments. `stored` has the checksums that each data fragment
  // stores for its own blocks. They decide between tables, and stand in where there is none.
  static ChecksumTable merge(std::span<const ChecksumTable> tables, ChecksumTable stored);

  BlockRange blocks() const { return blocks_; }
  // In the stored order.
  std::span<uint64_t> words() { return words_; }
  std::span<const uint64_t> words() const { return words_; }
  // The words that a fragment stores in one block.
  std::span<const uint64_t> part(uint64_t index) const;
  uint64_t parts() const { return (words_.size() + kSegmentBlocks - 1) / kSegmentBlocks; }
  // One for each data fragment.
  std::span<uint64_t> at(uint64_t block);
  std::span<const uint64_t> at(uint64_t block) const;
  bool isKnown(uint64_t block) const;
  // That block of the fragment is known to be zeros.
  bool isHole(uint32_t fragment, uint64_t block) const;
  // The table has no checksums of parity. But zeros in a row with data are almost surely a lost
  // write.
  bool contradicts(uint32_t fragment, uint64_t block, uint64_t checksum) const;

  // One table is the only witness of this checksum, and that table may be corrupt.
  bool isUnconfirmed(uint32_t fragment, uint64_t block) const;
  bool hasUnconfirmed(uint64_t part) const;
  // Sets a checksum that is known to be right.
  void overrule(uint32_t fragment, uint64_t block, uint64_t checksum);
  // What the vote has left open: for each table, this one with its gaps filled from that one. Only
  // a block that matches such a checksum shows that it is right. They offer no holes, because a
  // lost write leaves zeros in a table and in a block alike.
  std::span<const ChecksumTable> candidates() const { return candidates_; }
  // This table or a candidate has that checksum for the block of a data fragment.
  bool confirms(uint32_t fragment, uint64_t block, uint64_t checksum) const;
  // `own` is a member's version of that part. Returns this table with the checksums in which `own`
  // differs. None if there are none, or if it contradicts a confirmed one.
  std::optional<ChecksumTable> rival(uint64_t part, std::span<const uint64_t> own) const;

 private:
  size_t wordOf(uint32_t fragment, uint64_t block) const;
  void addCandidate(const ChecksumTable& table);

  ParityCode code_;
  BlockRange blocks_;
  std::vector<uint64_t> words_;
  std::vector<bool> unconfirmed_;  // one for each word
  std::vector<ChecksumTable> candidates_;
};

}  // namespace trainfs::oss
