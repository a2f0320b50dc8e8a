// The members that have fragments of one object, as sources for this member's fragment. It finds
// the length, the checksums from encoding and the blocks, and changes nothing. Belongs to the
// worker's reactor.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "oss/parity/checksum_table.h"
#include "oss/parity/group_member.h"
#include "parity/block_recovery.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::oss {

class FragmentSources {
 public:
  // `fragment` is this member's. The references outlive this.
  FragmentSources(GroupMember& member, ChainEpoch& epoch, ObjectId fragment);

  // Call one of these first. K fragments must agree on the shape; otherwise that of this member's
  // fragment counts, or that of a member with the same one.
  // ENOENT: too few fragments exist. EAGAIN: silent members may have enough.
  Task<Status> findForRepair() { return find(/*withOwn=*/true, 0); }
  // This member is no source, but the length of its file can be one of the K. 0: it has none. The
  // length of a data fragment also counts if a parity fragment agrees, whose table can confirm it.
  Task<Status> findForRebuild(uint64_t fileBytes) { return find(/*withOwn=*/false, fileBytes); }
  const FragmentShape& shape() const { return *shape_; }
  bool isConfirmed() const { return isConfirmed_; }  // by K fragments
  bool isBeingEncoded() const { return isBeingEncoded_; }
  bool includesOwn() const;
  bool includesAll() const;  // K+M fragments have the shape
  // Some complete member has not answered, so what is missing may not be lost.
  bool awaitsMember() const { return silent_ != 0; }

  Task<ChecksumTable> table(BlockRange segment);
  // Copies or decodes the wanted blocks of the window that begins with block `first`, each to its
  // place in `window`. Returns those that it has got. The table's candidates and former members are
  // the last resort.
  Task<BlockMask> recover(const ChecksumTable& table, uint64_t first, BlockMask wanted,
                          std::span<std::byte> window);
  // Likewise, but only by decoding with this table. A copy of parity would be unchecked.
  Task<BlockMask> decode(const ChecksumTable& table, uint64_t first, BlockMask wanted,
                         std::span<std::byte> window, bool withFormer = true);
  // Whether the other fragments decode to a block with this checksum, whatever the table says about
  // that block of the data fragment.
  Task<bool> parityConfirms(const ChecksumTable& table, uint32_t fragment, uint64_t block,
                            uint64_t checksum);
  // Whether `own` is that block of this member's parity: with it, the row decodes to the table's
  // checksums. That needs only K - 1 other fragments.
  Task<bool> dataConfirms(const ChecksumTable& table, uint64_t block, const std::byte* own);
  // What former members have in their files of this member's fragment, also without a seal or a
  // fitting checksum. The caller must confirm each block.
  Task<std::vector<FetchedBlocks>> fetchUnverified(uint64_t first, BlockMask wanted);
  // Waits for as long as the rebuild rate demands, here and at the sources.
  Task<> pace();

  uint64_t takeReadBytes();  // since the last call

 private:
  struct Holder {
    uint32_t ost = 0, fragment = 0;
    bool isFormer = false;  // the row no longer gives it that fragment, so nothing waits for it
  };
  using Holders = std::vector<Holder>;
  struct Witness {
    Holder holder;
    FragmentShape shape;
  };
  using Fetched = std::array<std::vector<FetchedBlocks>, kFragmentsMax>;  // by fragment

  bool isOwn(const Holder& holder) const { return holder.ost == epoch_.path[epoch_.position]; }
  Task<Status> find(bool withOwn, uint64_t fileBytes);
  Task<std::vector<PeerReply>> ask(const Holders& holders, PeerRequest request);
  Task<std::vector<FetchedBlocks>> fetch(const Holders& holders, uint64_t first, BlockMask wanted,
                                         uint8_t flags = 0);
  std::vector<Witness> witnessesOf(const Holders& asked,
                                   const std::vector<PeerReply>& replies) const;
  Holders possibleFormer() const;
  Task<> findFormer();
  Task<Holders> formerHolders();
  uint32_t chooseShape(const std::vector<Witness>& witnesses);
  Task<> addStoredChecksums(Holders holders, ChecksumTable& stored);
  Task<ChecksumTable> tableOf(const Holders& all, BlockRange segment);
  Task<> appeal(const ChecksumTable& stored, ChecksumTable& merged);
  Task<BlockMask> decodeWith(const Holders& holders, Fetched& fetched, const ChecksumTable& table,
                             uint64_t first, BlockMask wanted, std::span<std::byte> window);
  Task<BlockMask> copy(Holders same, const ChecksumTable& table, uint64_t first, BlockMask wanted,
                       std::span<std::byte> window);
  Task<bool> decodeFromAll(std::span<const uint64_t> checksums, uint32_t fragment, uint64_t block,
                           const std::byte* own, std::byte* decoded);
  bool decodeBlock(const Fetched& fetched, std::span<const uint64_t> checksums, uint64_t index,
                   std::byte* block);

  GroupMember& member_;
  ChainEpoch& epoch_;
  const ObjectId fragment_;
  const ParityCode code_;
  parity::BlockRecovery recovery_;
  std::optional<FragmentShape> shape_;
  Holders holders_;  // of fragments with that shape, by ascending fragment
  std::optional<std::vector<Witness>> former_;  // none until they have been asked
  uint32_t silent_ = 0;                         // a bit for each fragment
  bool isConfirmed_ = false, isBeingEncoded_ = false;
  uint64_t readBytes_ = 0;
  std::chrono::steady_clock::time_point pausedUntil_;
};

}  // namespace trainfs::oss
