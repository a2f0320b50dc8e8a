// One fragment of this member, during one rebuild, repair or comparison: what its file has, which
// other fragments exist, and what that request has found. Belongs to the worker's reactor.
//
// Each of those requests returns whether it has changed the fragment, or one of these errors:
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

class OwnFragment {
 public:
  struct Blocks {
    BlockMask confirmed = 0;  // by the table or the other fragments
    BlockMask unreadable = 0;
  };

  // Create one for each request. The references outlive this.
  OwnFragment(GroupMember& groupMember, ChainEpoch& groupEpoch, ObjectId fragment);
  OwnFragment(const OwnFragment&) = delete;
  OwnFragment& operator=(const OwnFragment&) = delete;

  // A request holds this lock from its beginning to its end.
  auto lock() { return gate_->locks.take(RangeLocks::Mode::kChange, {}); }
  Status mayContinue() const;
  Errno localFailure(Errno error) const;

  bool isData() const { return epoch.fragment < codeOf(group).data; }
  uint64_t fileBytes() const;
  Task<Result<uint64_t>> usableBytes();
  Task<Result<bool>> isUsable();
  Task<Result<bool>> findSourcesIfUsable();

  // ---- after `sources` has found the shape ----

  uint64_t lengthBytes() const { return sources.shape().lengthBytes(epoch.fragment); }
  uint64_t firstBlockOf(const ChecksumTable& table) const;
  // Loads the checksum table of the segment that contains `block`.
  Task<> loadTable(uint64_t block);
  const ChecksumTable& table() const { return *table_; }
  Task<Result<Blocks>> readBlocks(const ChecksumTable& table, uint64_t first, BlockMask wanted,
                                  std::span<std::byte> window);
  Task<bool> isConfirmed(const ChecksumTable& table, uint64_t block, const std::byte* data);
  Task<Result<std::vector<uint64_t>>> chooseTablePart(const ChecksumTable& table, uint64_t part);

  // ---- the outcome of the request ----

  void noteChanged() { isChanged_ = true; }
  void noteLost(uint64_t block);
  // The block is lost, unless an unreachable member may supply it later.
  void noteUnrepaired(uint64_t block);
  bool hasLostBlocks() const { return lostBlocks_ > 0; }
  Result<bool> outcome() const;
  Task<Result<bool>> conclude(bool hasCheckedAll);
  Task<Errno> failAsDamaged(Errno error);

  GroupMember& member;
  ChainEpoch& epoch;
  const ChainId group;
  const ObjectId id;
  FragmentSources sources;

 private:
  Task<Result<ObjectStore::Slice>> read(FileRange bytes, std::span<std::byte> room);

  const LocalChange running_;
  const GroupMember::Pin gate_;
  std::optional<ChecksumTable> table_;
  bool isChanged_ = false;
  bool isIncomplete_ = false;  // a repair has skipped blocks that a silent member may give
  uint64_t lostBlocks_ = 0;
};

}  // namespace trainfs::oss
