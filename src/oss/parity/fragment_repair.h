// One rebuild, repair or comparison of one fragment of this member. Make it, and await one of its
// three requests. Belongs to the worker's reactor.
//
// Errors:
//   EIO     too few good fragments exist, at least for some blocks; the rest has been done
//   EAGAIN  try again later: a member is silent, or the fragment is being destroyed
//   ESTALE  the epoch has ended
//   ENOSPC  the fragment would use the space reserve
//   EROFS   this OST cannot store the fragment for another reason
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "oss/parity/checksum_table.h"
#include "oss/parity/fragment_sources.h"
#include "oss/parity/group_member.h"

namespace trainfs::oss {

class FragmentRepair {
 public:
  // The references outlive this.
  FragmentRepair(GroupMember& member, ChainEpoch& epoch, ObjectId fragment);
  FragmentRepair(const FragmentRepair&) = delete;
  FragmentRepair& operator=(const FragmentRepair&) = delete;

  // Each returns whether it has changed the fragment.

  // For a syncing member: makes the fragment, unless it is sealed and usable.
  Task<Result<bool>> rebuild();
  // Makes the fragment again if it is missing or has a wrong length. Otherwise it rewrites the
  // corrupt ones among these blocks.
  Task<Result<bool>> repair(std::vector<BlockRange> ranges);
  // Compares the length with the other fragments', and a data fragment's checksums or a parity
  // fragment's table with the checksums from encoding. It also computes a sample of the parity
  // again. It repairs what differs. EINPROGRESS: the object is being encoded.
  Task<Result<bool>> compare();

 private:
  struct OwnBlocks {
    BlockMask confirmed = 0;  // by the table or the other fragments
    BlockMask unreadable = 0;
  };

  Status mayContinue() const;
  bool isData() const { return epoch_.fragment < codeOf(group_).data; }
  uint64_t lengthBytes() const { return sources_.shape().lengthBytes(epoch_.fragment); }
  Errno localFailure(Errno error) const;
  uint64_t firstBlockOf(const ChecksumTable& table) const;
  uint64_t fileBytes() const;
  Task<Result<uint64_t>> usableBytes();
  Task<Result<bool>> isUsable();
  Task<Result<bool>> findSourcesIfUsable();
  Result<bool> outcome() const;
  Task<Result<bool>> conclude(bool hasCheckedAll);
  Task<Errno> failAsDamaged(Errno error);
  void noteLost(uint64_t block);
  Task<Result<ObjectStore::Slice>> readOwn(FileRange bytes, std::span<std::byte> room);
  Task<Result<OwnBlocks>> readOwnBlocks(const ChecksumTable& table, uint64_t first,
                                        BlockMask wanted, std::span<std::byte> window);
  Task<bool> isConfirmed(const ChecksumTable& table, uint64_t block, const std::byte* data);
  Task<Result<std::vector<uint64_t>>> chooseTablePart(const ChecksumTable& table, uint64_t part);

  // -- fragment_rebuild.cc: the whole fragment --
  Task<Result<bool>> replace();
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

  // -- fragment_repair.cc: single blocks --
  Task<Result<bool>> compareBlocks();
  Task<bool> hasHealed();
  Task<Result<BlockMask>> corruptBlocks(uint64_t first, BlockRange range);
  Task<Result<std::vector<uint64_t>>> differingBlocks();
  Task<Result<bool>> addWrongParity(const BlockSet& unproven, std::vector<uint64_t>& blocks);
  Task<> loadTable(uint64_t block);
  Task<Status> repairWindow(uint64_t first, BlockMask wanted);
  Task<BlockMask> salvage(uint64_t first, BlockMask wanted, std::span<std::byte> window);
  Task<Status> repairUnits(uint64_t first, BlockMask wanted);
  Task<Status> repairTableBlock(uint64_t block);
  Task<Status> restore(uint64_t block, std::span<const std::byte> data);
  Task<Status> failIfContradicted(uint64_t block);
  Task<Status> overwrite(uint64_t block, std::span<const std::byte> data, uint64_t checksum);

  GroupMember& member_;
  ChainEpoch& epoch_;
  const ChainId group_;
  const ObjectId fragment_;
  const LocalChange running_;
  const GroupMember::Pin gate_;
  FragmentSources sources_;
  std::optional<ChecksumTable> table_;  // of the segment whose blocks are being repaired
  bool keepsFile_ = false;              // a rebuild overwrites an earlier file
  bool isUnsealed_ = false;             // by overwrite()
  bool isChanged_ = false;
  bool isIncomplete_ = false;  // a repair has skipped blocks that a silent member may give
  uint64_t lostBlocks_ = 0;
};

}  // namespace trainfs::oss
