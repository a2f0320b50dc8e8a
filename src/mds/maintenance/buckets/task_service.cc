// TaskService for readers and commands. task_agents.cc has the agents' side.
#include "mds/maintenance/buckets/task_service.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "mds/base/system.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/maintenance/buckets/file_checks.h"
#include "mds/readers/readers.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::mds {
namespace {

using TaskKind = TaskQueue::Kind;

constexpr kj::Duration kTaskWaitMax = rpc::bucket::WAIT_MILLISECONDS_MAX * kj::MILLISECONDS;
// The loop polls its sockets between two steps of prefetching.
constexpr kj::Duration kPrefetchPause = 1 * kj::MILLISECONDS;
constexpr kj::Duration kPrefetchPauseWithoutRoom = 50 * kj::MILLISECONDS;

constexpr const char* kTaskQueueIsFull = "the MDS has too many tasks for buckets; try again later";

void copyStanding(const TaskQueue::Standing& standing, rpc::bucket::Reply::Builder reply) {
  reply.setMessage(standing.message);
  if (!standing.progress.empty())
    reply.setProgress(BucketMessage<rpc::bucket::Progress>(standing.progress).get());
}

}  // namespace

// IDs start at random, so that a caller's ID from an earlier leader is unknown.
TaskService::TaskService(const PolicyParts& parts, BucketStatistics& statistics)
    : parts_(parts),
      statistics_(statistics),
      ledSince_(now()),
      queue_({}, (systemRandom() >> 2) + 1, ledSince_, [this](uint64_t task) {
        if (const auto found = waiters_.find(task); found != waiters_.end())
          found->second.ended.notify();
      }) {}

kj::TimePoint TaskService::now() const {
  return parts_.leases.clock().now();
}

Result<uint64_t> TaskService::enqueue(const Subject& subject, TaskQueue::Urgency urgency) {
  used_.notify();
  dispatchSoon();
  return queue_.submit(subject, urgency, now());
}

kj::Promise<void> TaskService::awaitEnd(SessionId session, uint64_t task, kj::TimePoint deadline) {
  if (waits_ >= kWaitsMax || waitsBySession_[session.value] >= kWaitsPerSessionMax)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many requests wait for buckets"));
  Waiters& waiters = waiters_[task];
  ++waiters.count;
  ++waits_;
  ++waitsBySession_[session.value];
  KJ_DEFER({
    if (--waiters.count == 0) waiters_.erase(task);
    --waits_;
    if (--waitsBySession_[session.value] == 0) waitsBySession_.erase(session.value);
  });
  co_await waiters.ended.wait().exclusiveJoin(parts_.timer.atTime(deadline));
}

std::string TaskService::reasonToWait(const Subject& subject, uint64_t task) const {
  const auto standing = queue_.find(subject, task);
  if (!standing) return kTaskQueueIsFull;
  if (queue_.isOffered(subject.bucket, now())) return standing->message;
  if (subject.bucket.empty()) return "no bucket agent is running; start trainfs-bucket-agent";
  return "no agent has the bucket '" + subject.bucket +
         "'; start trainfs-bucket-agent with that bucket in its configuration";
}

// ---- readers ----

kj::Promise<TaskService::Restored> TaskService::restore(SessionId session, InodeId inode,
                                                        uint64_t task,
                                                        std::optional<uint64_t> offsetBytes) {
  const auto deadline = parts_.timer.now() + kTaskWaitMax;
  if (offsetBytes > kFileBytesMax) offsetBytes.reset();
  const auto early = offsetBytes ? early_.of(inode) : nullptr;
  if (auto pages = parts_.readers.prefetch(touchBucketFile, inode)) co_await *pages;
  for (;;) {
    auto node = loadNode(*parts_.store.snapshot(), inode);
    const auto file = findBucketFile(*parts_.store.snapshot(), inode);
    if (file && task == 0 && !offsetBytes) noteRead(*file);
    Subject subject{TaskKind::kRestore, inode, {}};
    if (!node || !file || !file->released) {
      queue_.finish(subject, {}, now());
      if (!node || !file) co_return Restored{.error = node ? EINVAL : ESTALE};
      // The store may have changed between the two views.
      if (node->layout().released) continue;
      co_return Restored{.node = *std::move(node)};
    }
    if (!file->record) co_return Restored{EIO, kOriginIsMissing};
    subject.bucket = file->record->origin.bucket;
    // ECANCELED: it was a prefetch by then.
    if (auto last = queue_.find(subject, task);
        last && last->error != 0 && last->error != ECANCELED)
      co_return Restored{last->error == ENOSPC ? ENOSPC : EIO, std::move(last->message)};
    const auto queued = enqueue(subject, TaskQueue::Urgency::kReader);
    task = queued ? *queued : 0;
    if (auto arrived = offsetBytes ? early->arrived(*parts_.store.snapshot(), inode, *offsetBytes)
                                   : std::nullopt)
      co_return Restored{.error = EINPROGRESS, .task = task, .arrived = std::move(arrived)};
    if (parts_.timer.now() >= deadline)
      co_return Restored{EINPROGRESS, reasonToWait(subject, task), task};
    auto news = awaitEnd(session, task, deadline);
    if (offsetBytes) news = news.exclusiveJoin(early->awaitNews(*offsetBytes));
    co_await news;
  }
}

void TaskService::noteRestored(InodeId inode, uint64_t sizeBytes) {
  capnp::MallocMessageBuilder progress(32);
  progress.initRoot<rpc::bucket::Progress>().setBytes(sizeBytes);
  queue_.finish({TaskKind::kRestore, inode, {}}, encodeBucketMessage(progress), now());
}

// ---- prefetching ----

bool TaskService::mayPrefetch() const {
  return parts_.osts.config().valueOf(kBucketPrefetch, 1) != 0;
}

bool TaskService::prefetch(InodeId file, const std::string& bucket) {
  const Subject subject{TaskKind::kRestore, file, bucket};
  if (!mayPrefetch() || queue_.has(subject) || !enqueue(subject, TaskQueue::Urgency::kPrefetch))
    return false;
  statistics_.prefetches.add();
  return true;
}

void TaskService::noteReportedRead(InodeId file) {
  shards_.noteUse(file, now());
  if (shards_.hasReads()) shardRead_.notify();
}

// A restore recalls nothing, so a client also asks about the files that were prefetched.
void TaskService::noteRead(const BucketFile& file) {
  if (!file.record || !mayPrefetch()) return;
  PrefetchPlan::Read read{{file.inode}, file.record->origin.bucket, file.sealed, file.released};
  const auto view = parts_.store.snapshot();
  while (read.path.size() <= PrefetchPlan::kDepths && read.path.back() != kRootInode) {
    const auto record = findInode(*view, read.path.back());
    if (!record || record->parent == kNoInode) break;
    read.path.push_back(record->parent);
  }
  if (file.sizeBytes <= kPrefetchedBytesMax)
    prefetches_.noteRead(read, now());
  else if (read.path.size() > 1)
    shards_.noteRead(read.path[1], file.inode, now());
  if (shards_.hasReads()) shardRead_.notify();
  if (prefetches_.hasCredit()) earned_.notify();
}

kj::Promise<void> TaskService::runPrefetches() {
  const auto roomIn = [this](const std::string& name) {
    return queue_.roomForPrefetches(name, now());
  };
  for (;;) {
    while (!prefetches_.hasCredit()) co_await earned_.wait();
    const auto turn = prefetches_.nextTurn(roomIn, now());
    if (turn) {
      PrefetchStep step;
      try {
        step = co_await parts_.readers.scan(
            [turn](const View& view) { return advancePrefetch(view, turn->walk, turn->filesMax); });
      } catch (const kj::Exception& exception) {
        spdlog::warn("cannot prefetch the files of directory {:#x}: {}", turn->scope.first.value,
                     words(exception));
      }
      // Only the new tasks cost credit.
      std::erase_if(step.files, [&](InodeId file) { return !prefetch(file, turn->walk.bucket); });
      prefetches_.endTurn(turn->scope, step);
    }
    co_await parts_.timer.afterDelay(turn ? kPrefetchPause : kPrefetchPauseWithoutRoom);
  }
}

kj::Promise<void> TaskService::runShardPrefetches() {
  for (;;) {
    while (!shards_.hasReads()) co_await shardRead_.wait();
    const InodeId file = shards_.takeRead().value_or(kNoInode);
    const auto read = [file](const View& view) { return findShardNeighbours(view, file); };
    try {
      const auto neighbours = co_await parts_.readers.scan(read);
      for (const InodeId next : shards_.choose(neighbours, now()))
        prefetch(next, neighbours.bucket);
    } catch (const kj::Exception& exception) {
      spdlog::warn("cannot prefetch the files after inode {:#x}: {}", file.value, words(exception));
    }
    co_await parts_.timer.afterDelay(kPrefetchPause);
  }
}

// ---- commands ----

std::optional<int> TaskService::checkFile(Subject& subject, Reply::Builder reply) {
  const auto view = parts_.store.snapshot();
  const auto file = findBucketFile(*view, subject.file);
  if (!file) return ESTALE;
  if (file->record) subject.bucket = file->record->origin.bucket;
  Refusal refusal;
  if (subject.kind == TaskKind::kRestore) {
    if (!file->released) return 0;
    if (!file->record) refusal = {EIO, kOriginIsMissing};
  } else if (subject.kind == TaskKind::kRelease) {
    if (file->released) return 0;
    refusal = checkReleasable(*view, *file);
    if (refusal.error == 0 && file->sizeBytes == 0) return 0;
  } else {
    refusal = checkUnwritten(*view, subject.file);
  }
  if (refusal.error == 0) return std::nullopt;
  // The holder of the directory may have buffered the close, and the caller may try again.
  if (refusal.error == EBUSY) parts_.leases.holds().recall(findInode(*view, subject.file)->parent);
  reply.setMessage(refusal.message);
  return refusal.error;
}

kj::Promise<int> TaskService::submit(SessionId session, InodeId inode,
                                     Request::Submit::Reader request, Reply::Builder reply) {
  Subject subject{static_cast<TaskKind>(request.getKind()), inode, {}};
  const bool isForFile = subject.kind <= TaskKind::kExport;
  if (!isForFile) subject = {subject.kind, kNoInode, std::string(text(request.getBucket()))};
  subject.isForced = !isForFile && request.getForced();
  const auto deadline =
      parts_.timer.now() + std::min(request.getWaitMilliseconds() * kj::MILLISECONDS, kTaskWaitMax);
  uint64_t task = request.getTask();
  for (bool isNew = task == 0;; isNew = false) {
    const auto known = queue_.find(subject, task);
    // After a restore, the file may have been released again.
    const bool isRestore = subject.kind == TaskKind::kRestore;
    if (known && known->hasEnded && (known->error != 0 || !isRestore)) {
      reply.setTask(task);
      copyStanding(*known, reply);
      co_return known->error;
    }
    const auto checked = isForFile ? checkFile(subject, reply) : std::nullopt;
    if (checked && (!known || isRestore)) {
      if (isRestore) queue_.finish(subject, {}, now());
      if (*checked == 0 && known) copyStanding(*known, reply);
      reply.setTask(*checked == 0 ? task : 0);
      co_return *checked;
    }
    if (!known || known->hasEnded) {
      const auto queued = enqueue(subject, TaskQueue::Urgency::kCommand);
      if (!queued) reply.setMessage(kTaskQueueIsFull);
      if (!queued) co_return EAGAIN;
      task = *queued;
    }
    const bool isOffered = queue_.isOffered(subject.bucket, now());
    if (parts_.timer.now() >= deadline || (isNew && !isOffered)) {
      reply.setTask(task);
      copyStanding(*queue_.find(subject, task), reply);
      reply.setMessage(reasonToWait(subject, task));
      co_return isOffered ? EINPROGRESS : ENXIO;
    }
    co_await awaitEnd(session, task, deadline);
  }
}

}  // namespace trainfs::mds
