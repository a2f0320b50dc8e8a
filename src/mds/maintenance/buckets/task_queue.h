// The tasks that a leader has for the bucket agents (docs/design/buckets.md). Pure: the caller
// supplies the time, which must not go back. Owned by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <array>
#include <compare>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class TaskQueue {
 public:
  // A task has one ID for its callers, and a new one each time an agent takes it. So a late report
  // cannot end the work of another agent.
  using TaskId = uint64_t;
  using RunId = uint64_t;
  using AgentId = uint64_t;

  // The values are those of buckets.capnp.
  enum class Kind : uint8_t { kRestore, kRelease, kExport, kProbe, kRefresh, kReclaim };
  enum class Urgency : uint8_t { kReader, kCommand, kPrefetch };
  enum class Progress : uint8_t { kRunning, kEnded, kRetry };

  static constexpr kj::Duration kLease = 30 * kj::SECONDS;
  // An agent that sends nothing for this long after it was given tasks has not received them.
  static constexpr kj::Duration kReceiptTimeout = 5 * kj::SECONDS;
  // An agent offers its buckets for this long after a `take` has ended.
  static constexpr kj::Duration kOfferLifetime = 10 * kj::SECONDS;
  // A reader that has not asked for this long is gone.
  static constexpr kj::Duration kReaderTimeout = 15 * kj::SECONDS;
  static constexpr kj::Duration kOutcomeLifetime = 60 * kj::SECONDS;
  // After an agent has dropped a prefetch because space is short.
  static constexpr kj::Duration kPrefetchPause = 10 * kj::SECONDS;
  static constexpr kj::Duration kRetryDelayLeast = 250 * kj::MILLISECONDS;
  static constexpr kj::Duration kRetryDelayMost = 4 * kj::SECONDS;

  struct Limits {
    size_t tasks = 2 << 20, tasksPerBucket = 1 << 20;  // about 170 bytes each
    // Beyond those, for blocked readers and for the tasks that concern a whole bucket.
    size_t reserve = 128 << 10, reservePerBucket = 64 << 10;
    size_t prefetchesPerBucket = 2048;  // that are ready for an agent
    size_t running = 64 << 10, tasksPerTake = 256;
    size_t buckets = 1024, agents = 4096;
    size_t outcomeBytes = 32 << 20;
  };

  struct Subject {
    Kind kind = Kind::kRestore;
    InodeId file;           // none for the kinds that concern a whole bucket
    std::string bucket;     // empty: any agent takes it
    bool isForced = false;  // only for a whole bucket; it does not distinguish tasks
  };
  struct Standing {
    bool hasEnded = false;
    int error = 0;
    std::string message;   // why it has failed or has to wait
    std::string progress;  // as the agent has reported it
  };
  struct Offer {
    uint32_t room = 0;
    std::string problem;
    uint32_t urgentRoom = 0;

    bool hasRoom(bool isUrgent) const { return room > 0 || (isUrgent && urgentRoom > 0); }
  };
  using Offers = std::map<std::string, Offer>;  // by bucket
  struct Assignment {
    RunId run = 0;
    Subject subject;
    Urgency urgency = Urgency::kCommand;
  };
  struct Report {
    RunId run = 0;
    Progress state = Progress::kRunning;
    int error = 0;
    std::string message, progress;
  };
  struct AgentSummary {
    std::string name;
    Offers offers;
  };
  struct BucketSummary {
    std::string name;
    uint64_t queued = 0, running = 0, blockedFiles = 0, failures = 0;
    kj::Duration longestWait = 0 * kj::SECONDS;
    std::string lastFailure;
    kj::Duration sinceLastFailure = 0 * kj::SECONDS;
    std::string lastCorruption;
    kj::Duration sinceLastCorruption = 0 * kj::SECONDS;
  };

  // `onEnded` must not call the queue.
  TaskQueue(const Limits& limits, uint64_t firstId, kj::TimePoint now,
            std::function<void(TaskId)> onEnded);

  // ---- for callers ----

  // Queues the task, or raises its urgency. A running export or refresh may miss what the caller
  // has just changed, so another one follows it. EAGAIN: the queue is full.
  Result<TaskId> submit(const Subject& subject, Urgency urgency, kj::TimePoint now);
  // Nothing: the subject has no such task, or its outcome has been dropped.
  std::optional<Standing> find(const Subject& subject, TaskId id) const;
  // Ends the subject's task, if there is one, because its work is done or no longer needed.
  void finish(const Subject& subject, std::string progress, kj::TimePoint now);
  // Also true while the queue is so new that agents may not have found it.
  bool isOffered(const std::string& bucket, kj::TimePoint now) const;
  size_t roomForPrefetches(const std::string& bucket, kj::TimePoint now) const;
  bool has(const Subject& subject) const;

  // ---- for agents ----

  // The agent waits until assign() has tasks for it, or until endTake(). False: too many agents.
  bool beginTake(AgentId id, std::string name, Offers offers, kj::TimePoint now);
  void endTake(AgentId id, kj::TimePoint now);
  // Gives each ready task to the waiting agent that runs the fewest.
  std::map<AgentId, std::vector<Assignment>> assign(kj::TimePoint now);
  // The agent waits without room for a bucket; with `hasWork`, for one that has ready tasks.
  bool waitsWithoutRoom(AgentId id, bool hasWork) const;
  // False: the agent does not have that task.
  bool report(AgentId id, Report report, kj::TimePoint now);
  // Ends a task that its agent need not see.
  void cancel(RunId run, Standing outcome, kj::TimePoint now);
  // These return tasks to the front of the queue.
  void takeBack(RunId run);
  void dropAgent(AgentId id);
  bool hasAgent(AgentId id) const { return agents_.contains(id); }

  // Ends delays and leases, and drops what is too old. Call it a few times a second.
  void tick(kj::TimePoint now);
  bool needsTicks() const { return !buckets_.empty() || !agents_.empty() || !outcomes_.empty(); }

  std::vector<AgentSummary> agents(kj::TimePoint now) const;
  std::vector<BucketSummary> buckets(kj::TimePoint now) const;
  uint64_t failures() const { return failures_; }

 private:
  // The lines of a bucket, in the order in which agents get them.
  enum Rank : uint8_t { kReaders, kWholeBucket, kCommands, kPrefetches, kRanks };
  enum class State : uint8_t { kReady, kDelayed, kRunning };
  struct Key {
    uint64_t number = 0;  // of the inode or the bucket
    Kind kind = Kind::kRestore;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  struct Bucket;
  struct Details {  // of a task that an agent has had
    RunId run = 0;
    AgentId agent = 0;
    Urgency takenAs = Urgency::kCommand;
    kj::TimePoint deadline = kj::origin<kj::TimePoint>();  // of the lease or the delay
    TaskId successor = 0;
    std::string message, progress;
  };
  struct Task {
    TaskId id = 0;
    Key key;
    Bucket* bucket = nullptr;
    std::unique_ptr<Details> details;
    Urgency urgency = Urgency::kCommand;
    State state = State::kReady;
    uint8_t retries = 0;
    bool isCommanded = false;  // it outlasts its readers
    bool isAwaited = false;    // a caller knows its ID
  };
  using Line = std::list<Task>;
  using Position = Line::iterator;
  struct Blocked {
    kj::TimePoint since, askedAt;
  };
  struct Bucket {
    std::string name;
    uint64_t number = 0;
    std::array<Line, kRanks> ready;
    Line others;  // delayed or running
    size_t tasks = 0, running = 0;
    std::map<Key, Blocked> blocked;
    std::map<Kind, TaskId> forced;  // the last task that a caller has forced
    kj::TimePoint usedAt = kj::origin<kj::TimePoint>();
    // After a retry only readers try the bucket for a while, instead of a million other tasks.
    kj::TimePoint pausedUntil = kj::origin<kj::TimePoint>();
    uint8_t pauses = 0;
    kj::TimePoint prefetchesPausedUntil = kj::origin<kj::TimePoint>();
    uint64_t failures = 0;
    std::string lastFailure;
    kj::TimePoint failedAt = kj::origin<kj::TimePoint>();
    std::string lastCorruption;  // a failure with EBADMSG
    kj::TimePoint corruptedAt = kj::origin<kj::TimePoint>();
  };
  struct Agent {
    std::string name;
    Offers offers;
    bool isWaiting = false;
    kj::TimePoint tookAt = kj::origin<kj::TimePoint>();  // the end of its last `take`
    std::set<RunId> runs;
    std::vector<RunId> unreceived;  // given to it at `tookAt`

    bool isOffering(kj::TimePoint now) const { return isWaiting || now < tookAt + kOfferLifetime; }
  };
  struct Outcome {
    Key key;
    kj::TimePoint endedAt;
    Standing standing;
  };
  using Assignments = std::map<AgentId, std::vector<Assignment>>;

  static bool isForFile(Kind kind) { return kind <= Kind::kExport; }
  static Rank rankOf(const Task& task);
  static Line& lineOf(const Task& task);
  static kj::Duration retryDelay(uint8_t retries);
  static size_t bytesOf(const Outcome& outcome);
  static Offer* offerFor(Agent& agent, const std::string& bucket, bool isUrgent);
  static void move(Position task, State state, Urgency urgency, bool toFront = false);

  std::optional<Key> keyOf(const Subject& subject) const;
  Result<Position> add(const Subject& subject, Urgency urgency, kj::TimePoint now);
  void assignLine(Bucket& bucket, Rank rank, Assignments& given, kj::TimePoint now);
  void endRun(Task& task);
  void retry(Position task, kj::TimePoint now);
  void endReported(Position task, Report report, kj::TimePoint now);
  void end(Position task, Standing standing, kj::TimePoint now);
  void dropOldOutcomes(kj::TimePoint now);
  void sweepAgents(kj::TimePoint now);
  void sweepBuckets(kj::TimePoint now);

  const Limits limits_;
  uint64_t nextId_;
  const kj::TimePoint createdAt_;
  kj::TimePoint sweptAt_;
  const std::function<void(TaskId)> onEnded_;
  std::map<std::string, Bucket> buckets_;
  std::map<Key, Position> tasks_;  // a hash table would stall the loop when it grows
  std::map<RunId, Position> runs_;
  std::multimap<kj::TimePoint, Key> delays_;  // also of tasks that have left their delay since
  std::map<AgentId, Agent> agents_;
  std::map<TaskId, Outcome> outcomes_;
  std::deque<TaskId> outcomesByAge_;
  size_t outcomeBytes_ = 0;
  uint64_t failures_ = 0;
};

}  // namespace trainfs::mds
