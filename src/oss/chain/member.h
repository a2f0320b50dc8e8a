// What every member of a chain does: apply a request to its own replica, forward it to its
// successor, repair corrupt blocks, and resign when it cannot. One Member serves all chains of one
// OST on one data worker, and belongs to that worker's reactor.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "oss/chain/marks.h"
#include "oss/chain/peer_message.h"
#include "oss/chain/peer_queries.h"
#include "oss/store/chain_board.h"
#include "oss/store/object_store.h"
#include "trainfs/base/space.h"

namespace trainfs::oss {

// Replicas are compared this many blocks at a time, about 8 MiB.
inline constexpr uint64_t kWindowBlocks = kChunkBlocks / 4;
// A former member that must keep data asks again at least this often.
inline constexpr std::chrono::seconds kReleaseRetryPauseMax{1800};

struct ChainLimits {
  std::chrono::milliseconds settleAfter{5000};   // without a change
  std::chrono::milliseconds readyWait{1000};     // of a request for its chain; then EAGAIN
  std::chrono::milliseconds witnessWait{10000};  // of unproven blocks for absent members
  std::chrono::minutes tieWait{10};  // of blocks on which two members disagree, for a third
  size_t openObjects = 16384;        // per OST and worker; then new writes wait
  uint32_t resyncingPerChain = 16;   // objects at once, on each worker
  std::chrono::milliseconds cursorEvery{1000};  // a resync stores how far it has come
};

// All references outlive the Member.
struct MemberContext {
  Reactor& reactor;
  ObjectStore& store;
  ObjectIndex& index;
  ChainBoard& board;
  const Lease& lease;  // from MDT0
  PeerLinks& links;
  std::function<Result<Space>()> space;  // of the OST's file system
  std::string name;                      // of the OST
  WorkerShare share;
  ChainLimits limits;
  // For an OST that lacks space. True: an MDT may free some by purging its trash. May be null.
  std::function<bool()> awaitsTrash = {};
  std::string directory;  // of the OST
};

// Counts as a running local change of the epoch, so that the next epoch waits for it. Check
// `ended` after making one.
class LocalChange {
 public:
  explicit LocalChange(ChainEpoch& epoch) : epoch_(epoch) { ++*epoch_.running; }
  ~LocalChange() { --*epoch_.running; }
  LocalChange(const LocalChange&) = delete;
  LocalChange& operator=(const LocalChange&) = delete;

 private:
  ChainEpoch& epoch_;
};

// Sleeps for ever longer, from 1 to 50 ms.
class Backoff {
 public:
  explicit Backoff(Reactor& reactor) : reactor_(reactor) {}
  Task<> wait();
  // The pause goes on growing, to a second. For a wait that thousands of chains may share.
  Task<> waitLonger(const ChainEpoch& epoch);
  std::chrono::milliseconds waited() const { return waited_; }

 private:
  Reactor& reactor_;
  std::chrono::milliseconds next_{1}, waited_{0};
};

// Returns early when the epoch ends.
Task<> sleepIn(Reactor& reactor, const ChainEpoch& epoch, std::chrono::microseconds time);

// The caller keeps each ChainEpoch alive for the duration of the call.
class Member : public MemberContext {
 public:
  explicit Member(MemberContext context);
  ~Member() { store.setMustHaveRecord(nullptr); }
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  // Applies the request here and, in parallel, on the next `hops` members. The epoch is quiet.
  Task<PeerReply> apply(ChainEpoch& epoch, PeerRequest request);
  // Sends the request to the member at that position of the path until it is answered or the epoch
  // ends, which gives ESTALE.
  Task<PeerReply> call(ChainEpoch& epoch, size_t position, PeerRequest request);
  // Rewrites the corrupt blocks in the range from other replicas. The OST resigns (ESTALE) and is
  // resynced if the whole replica is unusable, or if it cannot rewrite a block that another serving
  // member has. EIO: no member or former member has the data, and the replica is marked as damaged.
  // Returns the number of blocks that were rewritten.
  Task<Result<uint64_t>> repair(ChainEpoch& epoch, ObjectId object, FileRange range);
  // Answers a kFetch with kPeerOfFormer.
  Task<PeerReply> fetchAsFormer(PeerRequest request);
  // Answers a kDigest, in any role.
  Task<Status> digest(ObjectId object, PeerReply& reply);
  // Keeps the files of replicas that are about to be destroyed for some days, and logs where.
  Task<Status> setAside(const ChainEpoch& epoch, std::vector<ObjectId> objects);
  // The replica cannot be used. Returns ESTALE if this OST leaves the chain to be resynced, and
  // `error` if it is the only serving member. That member returns ESTALE too if it has made a
  // replica with a corrupt record usable for the next epoch.
  Task<int> giveUp(ChainEpoch& epoch, ObjectId object, int error);
  // Call this when the OST begins to serve an epoch. It lets later replies have kPeerKeptWrites.
  Task<> noteServing(ChainEpochPtr epoch);
  // Stops changes in the epoch because a peer has.
  void end(ChainEpoch& epoch);

  // Space above the reserve.
  uint64_t roomBytes();
  // Space above the larger reserve that kExtentKeepReserve keeps.
  uint64_t spareBytes();
  // Runs a task that idle() waits for.
  void start(Task<> task) { spawn(counted(std::move(task))); }
  bool idle() const { return tasks_ == 0; }

  ChainMarks marks;
  PeerQueries queries;
  // Shared by the chains that this OST heads.
  size_t openObjects = 0;
  Permits settling, resyncing, copyBuffers;
  // The part of these permits that copies to one OST may hold, so that a slow OST leaves enough for
  // the others. Acquire it first.
  struct TargetShare {
    explicit TargetShare(Reactor& reactor);
    Permits resyncing, copyBuffers;
  };
  TargetShare& shareOf(uint32_t ost) { return targets_.try_emplace(ost, reactor).first->second; }

  // Since a crash, its open objects of the chain have not been compared with other copies.
  bool reliesOnDisk(ChainId chain) const {
    return index.foundUnclean() && !comparedChains_.contains(chain);
  }
  void noteCompared(ChainId chain) { comparedChains_.insert(chain); }

 private:
  using Instant = std::chrono::steady_clock::time_point;
  enum class Restored : uint8_t {
    kHere,
    kOnlyElsewhere,  // a serving member has a valid version, which no checksum here confirms
    kNowhere,
  };

  Task<> counted(Task<> task);
  Task<> forward(ChainEpoch& epoch, PeerRequest request, PeerReply& reply, Event& done);
  Task<PeerReply> applyHere(ChainEpoch& epoch, const PeerRequest& request);
  Task<bool> recoverAlone(ChainEpoch& epoch, ObjectId object);
  bool maySkip(const ChainEpoch& epoch, const PeerRequest& request);
  Task<Status> change(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply);
  Task<Status> write(const PeerRequest& request, Admission admission);
  Task<Status> writeForRebuild(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply);
  Task<> awaitSpaceForResync(const ChainEpoch& epoch, uint64_t bytes);
  Task<Status> clone(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply);
  Task<Status> discard(const ChainEpoch& epoch, ObjectId object);
  Task<Status> markUnrecovered(ChainId chain, ObjectId object);
  Task<Status> putCorrupt(const PeerRequest& request, Admission admission);
  Task<Status> finish(ChainEpoch& epoch, const PeerRequest& request);
  Task<Status> settle(ChainEpoch& epoch, ObjectId object, std::chrono::milliseconds mayWait);
  Task<Status> sync(ObjectId object, ObjectStore::Urgency urgency, PeerReply& reply);
  Task<Status> inspect(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply);
  Task<Status> checksums(const PeerRequest& request, PeerReply& reply);
  Task<Status> fetch(ObjectId object, uint64_t block, PeerReply& reply);
  Status list(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply);
  Task<PeerReply> applyCursor(ChainEpoch& epoch, const PeerRequest& request);
  Task<PeerReply> callOnce(ChainEpoch& epoch, size_t position, PeerRequest& request);
  Task<Result<Restored>> restoreFromPeers(ChainEpoch& epoch, ObjectId object, uint64_t block);
  Task<Result<bool>> restoreFromFormer(ChainEpoch& epoch, ObjectId object, uint64_t block);
  Task<> noteDamaged(ChainEpoch& epoch, ObjectId object);

  std::map<uint32_t, TargetShare> targets_;  // by OST
  // The epoch in which this OST has marked a replica with a size conflict open, and resigned.
  std::map<ObjectId, uint32_t> awaitingResync_;
  std::set<ChainId> comparedChains_;
  std::map<ChainId, uint32_t> setAsideIn_;  // the last epoch in which that was logged
  uint32_t tasks_ = 0;
  uint64_t roomBytes_ = 0, writtenSinceRoom_ = 0;
  uint64_t reserveGapBytes_ = 0;  // between the two reserves
  Instant roomCheckedAt_;
};

// The two words of an object in a kList reply.
void appendObjectWords(std::vector<uint64_t>& words, const ObjectId& object);
ObjectId objectOfWords(const uint64_t* words);
ChainMarks::Page pageOfReply(const PeerReply& reply);

}  // namespace trainfs::oss
