// Writes a whole fragment of this member from the other fragments, and keeps what only an earlier
// file has. own_fragment.h describes the results.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "oss/parity/own_fragment.h"

namespace trainfs::oss {

class FragmentRebuild {
 public:
  // `fragment` outlives this.
  explicit FragmentRebuild(OwnFragment& fragment);

  // For a syncing member: rebuilds the fragment, unless it is sealed and usable.
  Task<Result<bool>> run();
  // For a caller that holds the fragment's lock, and has found the fragment unusable.
  Task<Result<bool>> replace();

 private:
  Task<Status> prepareFile(bool isSealed);
  Task<Status> replaceUnusableFile();
  Task<Errno> postponed();
  Task<Status> reuseFile();
  Task<Result<bool>> canRecoverAll();
  Task<Status> setFileAside();
  Task<Status> createFile();
  Task<Status> writeSegment(BlockRange segment);
  Task<> runWindow(const ChecksumTable& table, uint64_t first, BlockMask wanted, Status& status,
                   Permits& finished);
  Task<Status> writeWindow(const ChecksumTable& table, uint64_t first, BlockMask wanted);
  Task<Result<BlockMask>> keptBlocks(const ChecksumTable& table, uint64_t first, BlockMask wanted);
  uint64_t checksumOfLost(const ChecksumTable& table, uint64_t block) const;
  Task<Status> keepUnreadable(const ChecksumTable& table, uint64_t block);
  Task<Status> writeTable(const ChecksumTable& table);
  Task<Status> write(uint64_t block, std::span<const std::byte> data, const uint64_t* checksums);
  Task<bool> hasSpace(uint64_t inFlightBytes);

  OwnFragment& fragment_;
  GroupMember& member_;
  ChainEpoch& epoch_;
  FragmentSources& sources_;
  bool keepsFile_ = false;  // the rebuild overwrites an earlier file
};

}  // namespace trainfs::oss
