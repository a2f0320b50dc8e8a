// The replicated objects of one OST on one data worker: the entry point for the requests of
// clients, of the MDS and of other members. Belongs to the worker's reactor.
//
// Errors besides those of ObjectStore:
//   ESTALE   this OST does not have the role in the chain that the request needs, in that epoch
//   EAGAIN   not now: no lease, too few serving members, or the chain is not ready; nothing was
//   done EREMOTE  the object is being written, so only the head can answer
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <type_traits>
#include <vector>

#include "oss/chain/head.h"
#include "oss/chain/member.h"

namespace trainfs::oss {

struct ChainRef {
  ChainId chain;
  uint32_t epoch = 0;
};

class Replicas {
 public:
  explicit Replicas(MemberContext context) : member_(std::move(context)) {}
  Replicas(const Replicas&) = delete;
  Replicas& operator=(const Replicas&) = delete;

  // Follows the board. Call it after each of the board's changes.
  void refresh();
  // About once a second.
  void tick();
  // It may be destroyed when this holds and no request is running. All tasks end soon after
  // ChainBoard::resignAll() and refresh().
  bool idle() const { return member_.idle(); }

  // ---- any serving member, in any epoch ----

  // As ObjectStore::read(). It repairs the corrupt blocks that it finds.
  Task<Result<ObjectStore::Slice>> read(ChainId chain, ObjectId object, FileRange range,
                                        std::span<std::byte> room, ObjectStore::Reading reading);

  // ---- any serving member, in that epoch ----

  // For how much longer the chain's replicas may be read without asking.
  Result<std::chrono::milliseconds> extendLoans(ChainRef ref);
  // Call extendLoans() afterwards.
  Task<Result<Loan>> lend(ChainRef ref, ObjectId object);

  // ---- the head, in any epoch ----

  Task<Result<ObjectStore::Figures>> stat(ChainId chain, ObjectId object);
  Task<Result<ObjectStore::Place>> seek(ChainId chain, ObjectId object, uint64_t offsetBytes,
                                        Sought sought);
  Task<Result<std::vector<uint64_t>>> contentChecksums(ChainId chain, ObjectId object,
                                                       BlockRange blocks);

  // ---- the head, in that epoch ----

  struct Changed {
    bool exists = false;
    uint64_t verifier = 0;  // of the chain
  };
  // `request` has op (kWrite, kPunch, kSync, kCut or kDestroy), object, offsetBytes, lengthBytes,
  // words and data. `caller` is checked right before the change.
  Task<Result<Changed>> change(ChainRef ref, PeerRequest request, Admission caller);

  // See Head::spareBytes(). 0 if this OST is not the head.
  uint64_t spareBytes(ChainId chain);

  struct CloneProgress {
    uint64_t nextBytes = 0;
    uint64_t verifier = 0;  // of the chain
  };
  // See Head::clone().
  Task<Result<CloneProgress>> clone(ChainRef ref, ObjectId source, PeerRequest request,
                                    Admission caller);

  // ---- for other members ----

  // The request has passed checkPeerFrame().
  Task<PeerReply> serve(PeerRequest request);

  // ---- for the scrubber ----

  // The chain that the object belongs to on this OST, if any.
  std::optional<ChainId> chainOf(const ObjectId& object);
  // Whether this OST only keeps the replica as a former member.
  bool isLeftOver(const ObjectId& object);
  // See Member::repair(). ESTALE also if this OST does not serve the chain.
  Task<Result<uint64_t>> repair(ChainId chain, ObjectId object, FileRange range);
  // See Head::compare(). ESTALE if this OST is not the head.
  Task<Result<Head::Comparison>> compare(ChainId chain, ObjectId object);

 private:
  struct Chain {
    ChainEpochPtr epoch;
    std::shared_ptr<Head> head;  // null unless this OST is the head
    uint32_t checksBegun = 0;    // ChainEpoch::checksWanted, when the last check began
    std::chrono::steady_clock::time_point checkNotBefore;
  };

  Chain find(ChainId chain);
  Result<Chain> findServed(ChainId chain);
  Result<std::shared_ptr<Head>> findHead(ChainId chain);
  // EREMOTE if the object is open.
  Status checkSettled(const ChainEpoch& epoch, const ObjectId& object);
  // `read` returns a Task of a Result.
  template <typename Read>
  std::invoke_result_t<Read> withRepair(ChainEpoch& epoch, ObjectId object, FileRange range,
                                        Read read);
  template <typename Read>
  std::invoke_result_t<Read> readAtHead(ChainId chain, ObjectId object, BlockRange blocks,
                                        FileRange range, Read read);

  // -- replicas_upkeep.cc --
  Task<> cleanUp(ChainEpochPtr epoch);
  Task<Status> eraseCursors(ChainEpoch& epoch);
  Task<> eraseMarks(ChainEpoch& epoch, Mark mark);
  Task<Status> erasePage(ChainEpoch& epoch, Mark mark, std::optional<ObjectId>& after);
  struct MemberMarks;
  Task<Result<MemberMarks>> listOnMembers(ChainEpoch& epoch, Mark mark, ObjectId after);
  Task<> restoreMarks(ChainEpoch& epoch);
  Task<Status> restorePage(ChainEpoch& epoch, std::optional<ObjectId>& after);
  Task<Result<bool>> equalsMembers(ChainEpoch& epoch, ObjectId object);
  Task<Status> releasePage(ChainEpoch& epoch, std::optional<ObjectId>& after, bool& keepsSome);
  Task<> eraseServedMark(ChainEpoch& epoch);
  Task<Status> deleteReplicas(ChainEpoch& epoch);
  Result<bool> isInUse(const ObjectId& object);
  enum class Disposal : uint8_t { kDelete, kSetAside };
  Task<Status> destroyReplicas(ChainEpoch& epoch, std::vector<ObjectId> objects, Disposal disposal);
  Task<> destroyReplica(ObjectId object, Status& status, Permits& parallel);
  Task<> checkChains();
  Task<bool> checkDamaged(ChainEpoch& epoch);
  Task<bool> repairWhole(ChainEpoch& epoch, ObjectId object);

  Member member_;
  uint64_t version_ = 0;             // of the board
  std::map<ChainId, Chain> chains_;  // no entry is ever erased
  // The former chains of which this OST still has replicas. True: it has warned of damage.
  std::map<ChainId, bool> keeping_;
  bool isChecking_ = false;
};

}  // namespace trainfs::oss
