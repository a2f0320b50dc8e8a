// One copy of an MDT among others: what the leader is asked to do becomes entries of the log; what
// a majority of the replicas has on stable storage is applied, and then answered. An MDT without
// others is a majority of one. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "mds/base/condition.h"
#include "mds/replica/log/log.h"
#include "mds/replica/log/replica_storage.h"
#include "mds/replica/raft/catch_up.h"
#include "mds/replica/raft/consensus.h"
#include "mds/replica/raft/replica_standing.h"
#include "mds/replica/raft/store_scrub.h"

namespace trainfs::mds {

// Commands that may wait for their turn; beyond it append() rejects with OVERLOADED and the peer
// resends.
inline constexpr size_t kLogWaitingMax = 65536;
// Their bytes as the log takes them: in memory they are there a second time, as commands.
inline constexpr size_t kLogWaitingBytesMax = 64 * kMiB;
// Commands in one entry, which is one transaction: bounds how long the first waits for the last.
inline constexpr size_t kLogBatchMax = 1024;
// Their bytes, but for a single one: what has to fit into the log before any of it can be cut.
inline constexpr size_t kLogBatchBytesMax = 2 * kMiB;
// When the store writes into its reserve: bounds what one transaction can take of it.
inline constexpr size_t kLogReserveBatchMax = 64;

// What one replica tells another.
struct ReplicaLetter {
  Member from;
  // A moment of the clock of who led in a term, in milliseconds. Clocks begin anew with their
  // machine, but nobody leads in one term twice.
  struct Moment {
    uint64_t term = 0, at = 0;
  };
  // When it was sent; and that of the last letter that the sender has got from the receiver as its
  // leader. So a leader learns since when at the latest the sender has believed in it.
  Moment sent, heard;
  std::string head;  // Consensus::Message
  std::vector<LogEntry> entries;
  uint64_t keepFrom = 0;  // see CatchUp; it counts only from the leader
  std::optional<Standing> standing = {};  // nothing: an older program
  // These come with idleHead().
  std::optional<ScrubStep> scrubStep = {};
  std::optional<ScrubDigest> scrubDigest = {};
};

// The way to the others. Letters to one replica arrive in order, or not at all.
class ReplicaPeers {
 public:
  virtual ~ReplicaPeers() noexcept(false) = default;
  virtual void send(const Member& to, ReplicaLetter letter) = 0;
};

class Replica final : public Log, private kj::TaskSet::ErrorHandler {
 public:
  struct Options {
    Member self;
    std::chrono::milliseconds electionTimeout{1000}, heartbeat{100};
    int64_t electionFactorMax = 1;  // see ElectionPatience
    uint32_t seed = 0;  // see Consensus::Options
    std::chrono::milliseconds startWait{0};  // see VoteGate
    ScrubPace scrub = {};
  };
  // All outlive it. `clock` says whether it may still lead, so it is read anew each time, and goes
  // on while this process or its machine is stopped: a timer's time does not.
  Replica(ReplicaStorage& storage, ReplicaPeers& peers, kj::Timer& timer,
          const kj::MonotonicClock& clock, const Options& options);
  ~Replica() noexcept(false) override;

  // A store that is full answers ENOSPC to what would make it grow; what frees something still
  // works.
  kj::Promise<Outcome> append(Command command) override;
  kj::Promise<void> confirm() override;
  bool isConfirmed() const override;
  kj::Promise<ReplicaComparison> compareReplicas() override { return scrub_.compareAll(); }
  StoreFill storeFill() const override { return storage_.storeFill(); }

  // True: it leads, its store has all that was ever answered, and from now on it serves, until
  // isServing() says that others may have led since. What was known besides the store is void then.
  bool serve() { return serving_ = elected_ && !isDamaged(); }
  bool isServing() const override { return serving_ && !isDamaged(); }
  // It logs and applies nothing more, and can only hand over the lead. See StoreRepair.
  bool isDamaged() const { return damage_.stopsReplica(); }
  // It lacks what the log of this one does not have any more, and is to be made anew on a copy of
  // its store. Until then it takes no part.
  const std::optional<Member>& copyFrom() const { return copyFrom_; }
  kj::Promise<void> changed() { return changed_.wait(); }  // any of the above

  ReplicaCondition condition() const;  // without the sizes
  bool isLeader() const { return consensus_.isLeader() && !standing_.isForked(); }
  std::optional<Member> leader() const { return consensus_.leader(); }
  uint64_t appliedIndex() const { return applied_; }
  uint64_t term() const { return consensus_.vote().term; }
  void receive(ReplicaLetter letter);
  // That replica has got `bytes` more of the store as it was after the entry `from`. The log is
  // retained for it until it has caught up.
  void copying(ReplicaId replica, uint64_t from, uint64_t bytes) {
    catchUp_.copying(replica, from, bytes);
  }

  // ---- who the replicas are; of the leader ----

  Members members() const { return consensus_.members(); }
  // Resolves when a majority of them has it. Rejects with FAILED when another change is under way.
  kj::Promise<void> changeMembers(Members members);
  // Resolves when that replica, which has no vote yet, has nearly all of the log; false: it gives
  // up.
  kj::Promise<bool> caughtUp(ReplicaId replica);
  // Whether more than half of those with a vote among `members` were heard of lately.
  bool hears(const Members& members) const;
  // Asks another one to lead; 0: whichever is readiest. It may come to nothing. False: it does not
  // answer, or is asked already.
  bool handOver(ReplicaId to);

  uint64_t retainedLogBytes() const { return storage_.retention(0).bytes; }
  uint64_t storeBytes() const { return storage_.retention(0).storeBytes; }
  uint64_t entries() const { return entries_; }  // proposed, for tests and metrics

 private:
  struct Waiting {
    Command command;
    std::string bytes;
    kj::Own<kj::PromiseFulfiller<Outcome>> answer;
    Consensus::Instant since{};
  };
  struct Batch {
    std::vector<kj::Own<kj::PromiseFulfiller<Outcome>>> answers;
    std::vector<Command> commands;
  };
  struct Append {  // of which it is not known yet that it is durable
    uint64_t firstIndex = 0, end = 0;
  };

  Consensus::Instant now() const, preciseNow() const;  // by the timer; by the clock
  void start();
  void handle(Consensus::Effects effects);
  void persist(uint64_t firstIndex, std::vector<LogEntry> entries);
  void persisted();
  void send(Consensus::Message& message);
  void sendLetter(const Member& to, std::string head, std::vector<LogEntry> entries);
  std::optional<LogEntry> entryAt(uint64_t index);
  void applyCommitted();
  void applied(uint64_t index, const LogEntry& entry, std::vector<Applied> results);
  void noteRole();
  bool isLastOwn();  // the last entry is of this leader's term
  void addBarrier();
  void endHandOver();
  ReplicaId successor(ReplicaId wanted) const;  // 0: nobody; see handOver()
  void noteCopyFrom(ReplicaId replica);
  void compact();
  kj::Promise<void> watchTime();

  bool takesPart() const { return !copyFrom_ && !standing_.isForked(); }
  void post(const Member& to, ReplicaLetter letter);  // adds the sender and its standing
  kj::Promise<void> announceLog();
  void yieldIfFull();
  kj::Promise<void> watchRoom();

  bool mayPropose() const;
  size_t overdueBytes() const;  // of the waiting commands that a copy may not delay further
  kj::Promise<void> proposeForever();
  std::vector<Waiting> takeBatch(size_t allowedBytes);
  void refuseWhatGrows(std::vector<Waiting>& batch);
  void propose(std::vector<Waiting> batch);
  void rejectAll();

  bool isAlone() const;
  // Since when a majority of them has believed in this leader, by its own clock. Who does not have
  // the log up to `index` does not count.
  Consensus::Instant heardSince(const std::vector<ReplicaId>& voters, uint64_t index = 0) const;
  void taskFailed(kj::Exception&& exception) override;

  ReplicaStorage& storage_;
  ReplicaPeers& peers_;
  kj::Timer& timer_;
  const kj::MonotonicClock& clock_;
  const Options options_;
  Consensus consensus_;
  CatchUp catchUp_;
  StoreDamage& damage_;
  ReplicaStanding standing_;
  StoreScrub scrub_;
  Consensus::Instant mayYieldAt_{};

  // The log's end, as far as it is not applied yet; the rest is the storage's.
  uint64_t tailFirst_ = 1;
  std::deque<LogEntry> tail_;
  std::deque<Append> appending_;
  uint64_t asked_ = 0;       // up to this index the storage was asked to apply
  uint64_t applied_ = 0;     // and has
  uint64_t servesFrom_ = 0;  // when this index is applied

  std::deque<Waiting> waiting_;
  size_t waitingBytes_ = 0;
  std::map<uint64_t, Batch> proposed_;                               // by index
  std::map<uint64_t, kj::Own<kj::PromiseFulfiller<void>>> changes_;  // of members, likewise
  uint64_t entries_ = 0;

  std::map<ReplicaId, Consensus::Instant> heard_;        // by the leader: sent at, answered since
  std::map<ReplicaId, ReplicaLetter::Moment> lastSent_;  // by others as leaders, for them to hear
  uint64_t reliedFrom_ = 0;  // who does not have the log up to there may follow another one
  bool elected_ = false, serving_ = false;
  std::optional<Member> copyFrom_;
  Consensus::Instant awaited_{};  // the timeout that watchTime() sleeps until
  Condition changed_, proposing_, heardMore_, timeoutSooner_;
  kj::TaskSet tasks_;
};

}  // namespace trainfs::mds
