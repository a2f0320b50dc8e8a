// Which entries of an MDT's log count, and who may add to it: Raft (Ongaro, "Consensus: Bridging
// Theory and Practice", 2014), as libraft's raft_step() has it. A function of what happens: no I/O,
// no clock, no thread. Who drives it (replica.h) makes durable and sends what each step asks for.
//
// Throws kj::Exception when the library refuses a step: what this replica knows contradicts what
// the others say, or there is no memory. It must stop then.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mds/replica/log/retention.h"
#include "mds/state/model/log_entry.h"

struct raft;
struct raft_message;

namespace trainfs::mds {

class Consensus {
 public:
  using Instant = std::chrono::milliseconds;  // of a clock that never goes back; any origin

  struct Options {
    ReplicaId self = 0;
    std::string address;
    // Without a word of the leader for so long, up to twice that, a follower wants to be it.
    std::chrono::milliseconds electionTimeout{1000}, heartbeat{100};
    // Different for each replica and start: those with the same one vote for themselves at the same
    // moment, again and again.
    uint32_t seed = 0;
  };
  explicit Consensus(const Options& options);
  ~Consensus();
  Consensus(const Consensus&) = delete;

  struct Message {
    ReplicaId to = 0;
    std::string address;
    std::string head;  // for receive()
    // The entries that belong to it; the sender adds them from its log.
    uint64_t firstIndex = 0;
    size_t entries = 0;
  };
  // To be done after a step, in this order. Steps may go on before it is durable.
  struct Effects {
    bool voted = false;  // vote() is another: to be durable before anything else is done
    // What the log has from firstIndex on is void, and these follow. When they are durable:
    // persisted().
    uint64_t firstIndex = 0;
    std::vector<LogEntry> append;
    // This replica is too far behind for the leader's log. The caller takes no further steps,
    // copies the store of `installFrom`, and starts a new Consensus on the copy.
    std::optional<LogPrefix> install;
    ReplicaId installFrom = 0;
    std::vector<Message> messages;
    bool roleChanged = false, committed = false;  // isLeader(), committedIndex()
    // The leader lacks an entry that this replica knows to be committed. Nothing has changed.
    bool forked = false;
  };

  // The first step. `entries`: all that the log has from firstIndex on, up to the snapshot at
  // least. A log without a snapshot begins with its members. `retained` precedes `entries`.
  Effects start(Instant now, const Vote& vote, const LogPrefix& snapshot, uint64_t firstIndex,
                std::vector<LogEntry> entries, const LogTerms& retained = {});
  Effects timeout(Instant now);  // at timeoutAt()
  // Never below Options::electionTimeout.
  void setElectionTimeout(std::chrono::milliseconds timeout);
  // Elections that this replica starts from now on leave out so many terms.
  void skipTerms(uint64_t count);
  Effects persisted(Instant now, uint64_t index);
  // A message's head and entries, as they came: of each sender in the order in which it sent them,
  // or not at all. Nothing: it makes no sense, and the sender is not to be listened to.
  std::optional<Effects> receive(Instant now, const Member& from, std::string_view head,
                                 std::vector<LogEntry> entries);
  // As the leader. Nothing: it is not (any more), or the members are changing already.
  std::optional<Effects> submit(Instant now, LogEntry::Kind kind,
                                std::shared_ptr<const std::string> bytes);
  // An entry that changes members was applied.
  Effects membersApplied(Instant now, uint64_t index, const Members& members);
  // The store is durable up to there, which is committed, and the log begins at firstIndex now.
  Effects compacted(Instant now, const LogPrefix& snapshot, uint64_t firstIndex);
  // The entries before this index cannot be sent. It affects only those that a snapshot covers.
  void forgetBefore(uint64_t index);
  // As the leader: another one shall be it; 0: any. Nothing: it cannot be.
  std::optional<Effects> transfer(Instant now, ReplicaId to);

  bool isLeader() const;
  std::optional<Member> leader() const;  // as far as this one knows
  Vote vote() const;
  Members members() const;  // those that count, whether or not the others know yet
  size_t voters() const;    // among them
  std::vector<ReplicaId> voterIds() const;
  uint64_t lastIndex() const;
  uint64_t committedIndex() const;
  Instant timeoutAt() const;
  bool isTransferring() const;
  // As the leader: up to where that replica is known to have the log.
  uint64_t matchIndex(ReplicaId replica) const;
  std::vector<ReplicaId> followerIds() const;  // the other replicas that get the log
  uint64_t termOf(uint64_t index) const;       // 0: the log does not have that entry
  // As the leader: the head of a message with the entries after `after`, whose term is known.
  std::string appendHead(uint64_t after, size_t entries) const;

 private:
  struct Library;
  struct raft& state() const;
  bool mayHaveForgottenLeader(Instant now, const raft_message& message) const;
  bool isOverdue(const raft_message& message) const;
  bool contradictsCommitted(const raft_message& message,
                            const std::vector<LogEntry>& entries) const;
  void skipKnown(raft_message& message, std::vector<LogEntry>& entries) const;
  std::unique_ptr<Library> library_;
  const std::chrono::milliseconds electionTimeout_;
  Instant startedAt_{0};
};

// The head of a message that carries entries, as if it had the first `entries` of them only.
std::string withFewerEntries(std::string_view head, size_t entries);

// A head that every replica ignores, for a message that carries something else.
const std::string& idleHead();

// A request for a vote, or the reply to one.
struct Ballot {
  std::optional<LogPosition> candidate;  // the end of its log; nothing in a reply
};
std::optional<Ballot> ballotOf(std::string_view head);
// How far the log of the leader that has sent this reaches at least. 0: the head does not tell.
uint64_t leaderIndexOf(std::string_view head);

}  // namespace trainfs::mds
