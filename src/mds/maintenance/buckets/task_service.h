// Connects the task queue to readers, commands and agents: Session.restore in mds.capnp, and the
// requests submit, take, shareFill and report of buckets.capnp. Its callers have checked the
// rights, and may drop the promises. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "buckets.capnp.h"
#include "mds/base/condition.h"
#include "mds/base/statistics.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/maintenance/buckets/bucket_wire.h"
#include "mds/maintenance/buckets/early_ranges.h"
#include "mds/maintenance/buckets/prefetch_plan.h"
#include "mds/maintenance/buckets/shard_plan.h"
#include "mds/maintenance/buckets/task_queue.h"
#include "mds/maintenance/policy/policy_parts.h"

namespace trainfs::mds {

class TaskService {
 public:
  using Request = rpc::bucket::Request;
  using Reply = rpc::bucket::Reply;

  // Calls that wait for a task. Further ones queue their task and fail with OVERLOADED.
  static constexpr size_t kWaitsPerSessionMax = 4096, kWaitsMax = 128 << 10;

  TaskService(const PolicyParts& parts, BucketStatistics& statistics);

  struct Restored {
    int error = 0;
    std::string message = {};
    uint64_t task = 0;
    Node node = {};  // without an error
    std::optional<ArrivedRanges> arrived = {};
  };
  // With an offset, the reader needs only the data there.
  kj::Promise<Restored> restore(SessionId session, InodeId inode, uint64_t task,
                                std::optional<uint64_t> offsetBytes);

  // These give an errno, or 0.
  kj::Promise<int> submit(SessionId session, InodeId inode, Request::Submit::Reader request,
                          Reply::Builder reply);
  kj::Promise<int> take(std::shared_ptr<Session> session, Request::Take::Reader request,
                        Reply::Builder reply);
  kj::Promise<int> shareFill(SessionId session, InodeId inode, Request::ShareFill::Reader request,
                             Reply::Builder reply);
  int report(SessionId session, capnp::List<rpc::bucket::Report>::Reader reports,
             Reply::Builder reply);

  // Wakes the file's readers.
  void noteRestored(InodeId inode, uint64_t sizeBytes);
  // A client has reported the heat of that file.
  void noteReportedRead(InodeId file);
  // That connection of the session has ended.
  void detached(SessionId session, uint64_t attachment);
  bool isAgent(SessionId session) const { return queue_.hasAgent(session.value); }

  // Sets all but `mdts`.
  void describe(rpc::bucket::Status::Builder status) const;
  BucketCounts counts() const;

  // These run as long as the server leads.
  kj::Promise<void> runTicks();
  kj::Promise<void> runPrefetches();
  kj::Promise<void> runShardPrefetches();

 private:
  using Subject = TaskQueue::Subject;
  struct Waiters {
    size_t count = 0;
    Condition ended;
  };
  struct Take {
    std::vector<TaskQueue::Assignment> tasks;
    bool isOver = false;
    Condition over;
  };

  // It stands still while the MDS does, so that no lease runs out for that reason.
  kj::TimePoint now() const;
  Result<uint64_t> enqueue(const Subject& subject, TaskQueue::Urgency urgency);
  kj::Promise<void> awaitEnd(SessionId session, uint64_t task, kj::TimePoint deadline);
  std::string reasonToWait(const Subject& subject, uint64_t task) const;
  void noteRead(const BucketFile& file);
  bool mayPrefetch() const;
  // False: the file has a task already, or the queue takes none.
  bool prefetch(InodeId file, const std::string& bucket);
  // The errno for the caller if the file needs no task, or cannot have it.
  std::optional<int> checkFile(Subject& subject, Reply::Builder reply);

  void dispatchSoon();
  void dispatch();
  void endTake(uint64_t agent);
  void dropAgent(uint64_t agent);
  void encodeTasks(const std::vector<TaskQueue::Assignment>& tasks, Reply::Builder reply);

  PolicyParts parts_;
  BucketStatistics& statistics_;
  const kj::TimePoint ledSince_;
  TaskQueue queue_;
  EarlyRanges early_;
  PrefetchPlan prefetches_;
  ShardPlan shards_;
  Condition shardRead_;
  std::map<uint64_t, Waiters> waiters_;  // by task
  std::unordered_map<uint64_t, size_t> waitsBySession_;
  size_t waits_ = 0;
  // An agent's ID is that of its session.
  std::map<uint64_t, uint64_t> attachments_;  // on which each agent takes its tasks
  std::map<uint64_t, Take*> takes_;           // that wait
  bool isDispatchDue_ = false;
  Condition used_, earned_;
};

}  // namespace trainfs::mds
