// The head of one chain in one epoch, for the objects of one data worker. It orders changes, and
// makes the other members equal to itself: peering, reconciliation, settling and resync
// (docs/design/replication.md). Belongs to the worker's reactor; its tasks keep it alive.
#pragma once

#include <chrono>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "oss/chain/member.h"
#include "oss/store/range_lock.h"

namespace trainfs::oss {

// Errors of all requests: ESTALE, the epoch has ended; EAGAIN, the chain is not ready and nothing
// was done.
class Head : public std::enable_shared_from_this<Head> {
 public:
  Head(Member& member, ChainEpochPtr epoch);
  ~Head();
  Head(const Head&) = delete;
  Head& operator=(const Head&) = delete;

  void start();
  // About once a second: settles the objects that have been idle.
  void tick();

  // Holds an order lock until it is destroyed. The Head outlives it.
  class Order {
   public:
    Order(std::shared_ptr<RangeLocks> locks, RangeLocks::Hold hold)
        : locks_(std::move(locks)), hold_(std::move(hold)) {}

   private:
    std::shared_ptr<RangeLocks> locks_;
    RangeLocks::Hold hold_;
  };

  // Waits until all serving members have the same contents in these blocks, and keeps it so. What
  // the caller then reads counts only if isCurrent() holds afterwards.
  Task<Result<Order>> share(ObjectId object, BlockRange blocks);
  bool isCurrent() const { return !epoch_->ended && member_.lease.holds(); }

  // A write, punch, sync, cut or destroy on all members. `caller` is checked right before the
  // change. Returns whether the object exists. EROFS: too few members serve to destroy it; the
  // chain may still destroy another object.
  Task<Result<bool>> change(PeerRequest request, Admission caller);

  // One step of a clone on all members. `request` is a kClone without its words. Returns the offset
  // of the next step, or kBulkNowhere. EOPNOTSUPP: some member cannot clone the source now.
  Task<Result<uint64_t>> clone(ObjectId source, PeerRequest request, Admission caller);

  // Above the reserve of the fullest member, as of the last write.
  uint64_t spareBytes() { return std::min(followersSpareBytes_, member_.spareBytes()); }

  enum class Comparison : uint8_t { kEqual, kRepairing, kUndecided };
  // For the scrubber: compares the checksums of the serving members. The majority wins.
  Task<Result<Comparison>> compare(ObjectId object);

 private:
  using Instant = std::chrono::steady_clock::time_point;
  using Self = std::shared_ptr<Head>;
  using Mode = RangeLocks::Mode;

  // An object that is open on some serving member.
  struct Open {
    Instant changed;
    std::optional<std::list<ObjectId>::iterator> inQueue;  // none: being settled
    bool postponed = false;    // the last attempt to settle it needed an absent member
    bool doubtful = false;     // the serving members may differ, apart from changes in flight
    bool reconciling = false;  // a task is ending that doubt
    bool tied = false;         // the last such task needed the vote of an absent member
    bool lacksEnd = false;     // the last such task could not restore the end of the head's copy
    int error = 0;             // why the last such task could not
  };
  // One object being made equal on one other member.
  struct Copy {
    ObjectId object;
    size_t position = 0;
    uint8_t flags = 0;        // of its requests
    bool voteFailed = false;  // the head's unproven blocks are still undecided
    bool mayReplace = false;  // the member cannot begin to serve before this copy has ended
    uint64_t sentBytes = 0;
    std::chrono::microseconds pause{0};  // that the rebuild rate demands
  };

  // -- head.cc --
  Task<Order> lock(ObjectId object, Mode mode, BlockRange blocks);
  Task<> run(Self self);
  Task<Status> peer();
  Task<Status> prepare(ObjectId object, bool changes);
  bool takesChanges(const ObjectId& object);
  Task<Status> checkRoom(const PeerRequest& write);
  Task<Status> checkEdges(const PeerRequest& request);
  Task<PeerReply> applyOnAll(PeerRequest request);
  Task<PeerReply> ask(size_t position, PeerRequest request);
  Task<std::vector<PeerReply>> askFirst(size_t members, PeerRequest request);
  Task<Result<ChainMarks::Page>> list(size_t position, Mark mark, ObjectId after,
                                      uint32_t afterEpoch = 0);

  // -- head_settle.cc --
  Open& track(const ObjectId& object);
  void doubt(const ObjectId& object);
  void startSettling();
  Task<> settleInBackground(Self self, ObjectId object);
  Task<Status> settle(ObjectId object);
  Task<Status> settleEqual(ObjectId object, std::vector<size_t>& differing);
  Task<Status> yieldToMajority(ObjectId object);
  Task<> endDoubt(Self self, ObjectId object);

  // -- head_vote.cc --
  struct Ballot;
  struct Vote;
  bool expectsWitness() const;
  bool expectsTieBreaker() const;
  bool staysTied(const Open& open) const { return open.tied && expectsTieBreaker(); }
  Task<> awaitWitness();
  Task<std::vector<Ballot>> askMembers(const Vote& vote, PeerRequest request);
  Task<Status> vote(ObjectId object);
  Task<bool> noteFailedVote(const Vote& vote);
  Task<uint64_t> voteOn(Vote& vote, BlockRange blocks);
  Task<> decide(Vote& vote, size_t index);
  Task<bool> takeBlock(Vote& vote, uint64_t block, size_t position, uint64_t fromBytes = 0);
  Task<> restoreEnd(Vote& vote, const BlockSet& unproven);
  Task<bool> hasUnproven(ObjectId object);
  Task<Status> awaitVote(ObjectId object);
  Task<> awaitVotes(Self self, std::vector<ObjectId> objects);
  Task<std::shared_ptr<void>> excludeVotes(ObjectId object);
  void requestActivation();

  // -- head_reconcile.cc --
  Task<Status> reconcile(Copy& copy);
  Task<Status> reconcileOnce(Copy& copy, bool& targetIsBroken);
  Task<Status> reconcileUnreadable(Copy& copy, const PeerReply& own, const PeerReply& theirs);
  Task<Result<uint64_t>> reconcileWindow(Copy& copy, uint64_t first, bool& targetIsBroken);
  Task<Status> copyBlocks(Copy& copy, BlockRange blocks, bool& targetIsBroken);
  Task<Status> copyLocked(Copy& copy, BlockRange blocks, std::span<std::byte> memory,
                          bool& targetIsBroken);
  Task<Status> copyCorruptBlock(Copy& copy, uint64_t block);
  Task<Status> finish(Copy& copy, bool& targetIsBroken);
  Task<PeerReply> send(Copy& copy, PeerRequest request);
  Task<PeerReply> ownChecksums(const Copy& copy, uint64_t first, uint64_t count);
  Task<Status> activate();

  // -- head_resync.cc --
  struct Pass;
  struct Batch;
  Task<> resync(std::vector<ObjectId> open);
  Task<Status> resyncMember(size_t position, uint64_t& stuck);
  Task<> findCursor(Pass& pass);
  Task<> storeCursor(Pass& pass, ObjectId upTo);
  Task<Status> resyncChanged(Pass& pass);
  Task<Result<ChainMarks::Page>> listOwed(const Pass& pass, ObjectId after, uint32_t afterEpoch);
  Task<> resyncAll(const std::vector<ObjectId>& objects, Pass& pass);
  Task<> resyncOne(Batch& batch, size_t index, Pass& pass);
  Task<uint64_t> countOwed(const Pass& pass);
  bool hasNewMember() const;
  bool blocksResync(const ObjectId& object) const;

  Member& member_;
  const ChainEpochPtr epoch_;
  const Instant started_ = std::chrono::steady_clock::now();
  bool peered_ = false;
  std::set<ObjectId> openAtPeering_;  // on any member, for the resync
  // The first objects that the resync could not read, in its present attempt and in the one before.
  std::set<ObjectId> unreadable_, unreadableBefore_;
  std::unordered_map<ObjectId, std::weak_ptr<RangeLocks>> locks_;
  std::unordered_map<ObjectId, Open> open_;
  std::list<ObjectId> queue_;  // of open_, least recently changed first
  uint32_t settling_ = 0;
  // As of the last tick, so that objects become idle in groups that share flushes and commits.
  Instant idleUpTo_ = Instant::min();

  // The least space above each reserve on the other serving members, as of their last reply.
  uint64_t followersRoomBytes_ = 0, followersSpareBytes_ = 0;
  Instant followersRoomAt_;
  uint64_t writingBytes_ = 0;
};

}  // namespace trainfs::oss
