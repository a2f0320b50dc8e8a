// What all work on the fragments of one OST and data worker shares: their marks and locks, and the
// requests between the members of a group. Belongs to the worker's reactor.
// docs/design/parity.md#members.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "oss/chain/marks.h"
#include "oss/chain/member.h"
#include "oss/chain/peer_message.h"
#include "oss/chain/peer_queries.h"
#include "oss/store/range_lock.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::oss {

// Some of kFragmentWindowBlocks consecutive blocks. Bit 0 is the first.
using BlockMask = uint32_t;

constexpr bool hasBlock(BlockMask mask, uint64_t index) {
  return ((mask >> index) & 1U) != 0;
}

// The OST has left the group, or has joined it again with another fragment.
inline bool isOfEarlierMembership(const ChainEpoch& epoch, const ObjectId& fragment) {
  return epoch.isFormer || fragmentOf(fragment) != epoch.fragment;
}

// The `value` of a reply without kPeerExists: a client is still writing the fragment. Such a reply
// has kPeerDamaged instead if there is any other trace of the fragment.
inline constexpr uint64_t kFragmentIsBeingEncoded = 1;

// The blocks that a reply to kFetchFragment has, or names as zeros.
BlockMask answeredBlocks(const PeerReply& reply);

// A reply to kFetchFragment.
class FetchedBlocks {
 public:
  FetchedBlocks() = default;
  // Nothing if the reply is malformed, or does not match its checksums.
  static std::optional<FetchedBlocks> of(PeerReply reply);

  // Null if the member could not read that block of the window. Zeros fill up a short one.
  const std::byte* at(uint64_t index) const;

 private:
  BlockMask sent_ = 0, zeros_ = 0;
  std::vector<std::byte> data_;
};

// The caller keeps each ChainEpoch alive for the duration of the call.
class GroupMember : public MemberContext {
 public:
  explicit GroupMember(MemberContext context);
  GroupMember(const GroupMember&) = delete;
  GroupMember& operator=(const GroupMember&) = delete;

  // Clients' writes share a fragment's lock. Any other change holds it alone. Reads do not take it.
  struct Gate {
    explicit Gate(Reactor& reactor) : locks(reactor) {}
    RangeLocks locks;
    uint32_t pins = 0;
    uint32_t destroyers = 0;  // they wait for the lock, so a repair must end
  };
  // Keeps the gate in memory. It must outlive the hold on the lock.
  class Pin {
   public:
    Pin(GroupMember& member, ObjectId fragment);
    ~Pin();
    Pin(const Pin&) = delete;
    Pin& operator=(const Pin&) = delete;
    Gate* operator->() const { return &entry_->second; }

   private:
    GroupMember& member_;
    std::map<ObjectId, Gate>::iterator entry_;
  };

  // ---- this OST's fragments ----

  Result<bool> isSealed(ChainId group, const ObjectId& fragment) {
    return marks.has(Mark::kSealed, group, fragment);
  }
  // A rebuild or repair has unsealed it, and has not finished. Clients cannot write or seal it.
  Result<bool> isUnderRepair(ChainId group, const ObjectId& fragment) {
    return marks.has(Mark::kOwed, group, fragment);
  }
  // It is open, and was written so recently that a client may still want to seal it. The mark alone
  // proves nothing, because an index that has lost the seal may take it from the mark log again.
  Task<Result<bool>> isBeingEncoded(ChainId group, ObjectId fragment);
  // The caller of these two holds the lock alone. Both are durable.
  Task<Status> seal(ChainId group, ObjectId fragment);
  Task<Status> unsealForRepair(ChainId group, ObjectId fragment);
  // Ends any repair first. Without a group, the fragment has no marks.
  Task<Status> destroy(std::optional<ChainId> group, ObjectId fragment);
  // As for kFetchFragment, but also of an unsealed fragment.
  Task<PeerReply> readBlocks(ObjectId fragment, uint64_t first, BlockMask wanted);
  // Executes a request of a member, which may be this one.
  Task<PeerReply> answer(const ChainEpoch& epoch, const PeerRequest& request);

  // ---- other members ----

  using Call = PeerQueries::Call;
  Task<std::vector<PeerReply>> askAll(ChainEpoch& epoch, std::vector<Call> calls) {
    return queries_.askAll(epoch, std::move(calls));
  }

  struct Listing {
    ChainMarks::Page page;    // of whole objects of this worker
    bool isComplete = false;  // every other serving member has answered
  };
  // The next objects of which another serving member has a sealed fragment.
  Task<Listing> listOthers(ChainEpoch& epoch, ObjectId after);

  ChainMarks marks;
  Permits windows;  // each stands for the buffers of one window of all fragments

 private:
  Task<bool> appendBlocks(ObjectId fragment, BlockRange blocks, uint64_t sizeBytes,
                          PeerReply& reply);
  Task<PeerReply> readUnverified(const PeerRequest& request);
  Task<Result<std::vector<uint64_t>>> checksumsOrUnknown(ObjectId fragment, BlockRange blocks);
  Task<PeerReply> checksums(const PeerRequest& request);
  Task<PeerReply> describeUnsealed(ChainId group, ObjectId fragment);
  PeerReply list(const ChainEpoch& epoch, const PeerRequest& request);

  std::map<ObjectId, Gate> gates_;
  Permits reading_;
  PeerQueries queries_;
};

}  // namespace trainfs::oss
