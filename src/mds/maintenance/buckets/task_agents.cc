// How TaskService gives tasks to agents, and what it says about them.
#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "mds/cluster/placement/choices.h"
#include "mds/maintenance/buckets/file_checks.h"
#include "mds/maintenance/buckets/task_service.h"
#include "mds/readers/readers.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::mds {
namespace {

static_assert(TaskQueue::kLease == rpc::bucket::TASK_LEASE_SECONDS * kj::SECONDS);

constexpr kj::Duration kTaskTick = 250 * kj::MILLISECONDS;
constexpr size_t kAgentTextBytesMax = 2 * kKiB, kTaskNotesMax = 100, kTaskReportsMax = 4096;

// A text that is too long must not cost the report. This does not cut a UTF-8 sequence.
std::string agentText(capnp::Text::Reader in) {
  const auto whole = text(in);
  size_t size = std::min(whole.size(), kAgentTextBytesMax);
  while (size > 0 && size < whole.size() && (whole[size] & 0xc0) == 0x80) --size;
  return std::string(whole.substr(0, size));
}

std::string encodeTaskProgress(rpc::bucket::Progress::Reader in) {
  capnp::MallocMessageBuilder message(32);
  auto out = message.initRoot<rpc::bucket::Progress>();
  out.setObjects(in.getObjects());
  out.setBytes(in.getBytes());
  out.setCreated(in.getCreated());
  out.setReplaced(in.getReplaced());
  out.setRemoved(in.getRemoved());
  out.setConflicts(in.getConflicts());
  out.setSkipped(in.getSkipped());
  out.setSource(agentText(in.getSource()));
  out.setEndpoint(agentText(in.getEndpoint()));
  out.setVersioned(in.getVersioned());
  out.setExports(in.getExports());
  auto notes = out.initNotes(std::min<size_t>(in.getNotes().size(), kTaskNotesMax));
  for (size_t i = 0; i < notes.size(); ++i) notes.set(i, agentText(in.getNotes()[i]));
  return encodeBucketMessage(message);
}

void touchTaskFiles(const View& view, const std::vector<TaskQueue::Assignment>& tasks) {
  for (const auto& task : tasks) (void)findBucketFile(view, task.subject.file);
}

}  // namespace

kj::Promise<int> TaskService::take(std::shared_ptr<Session> session, Request::Take::Reader request,
                                   Reply::Builder reply) {
  if (request.getOffers().size() > kBucketLinksMax) co_return E2BIG;
  TaskQueue::Offers offers;
  for (const auto offer : request.getOffers()) {
    if (!isBucketNameSized(text(offer.getBucket()))) co_return EINVAL;
    offers[std::string(text(offer.getBucket()))] = {offer.getRoom(), agentText(offer.getProblem()),
                                                    offer.getUrgentRoom()};
  }
  const uint64_t agent = session->id.value;
  if (attachments_.contains(agent) && attachments_[agent] != session->attachment) dropAgent(agent);
  endTake(agent);  // its offers are stale
  if (!queue_.beginTake(agent, agentText(request.getAgent()), std::move(offers), now())) {
    reply.setMessage("the MDS has too many bucket agents");
    co_return EAGAIN;
  }
  attachments_[agent] = session->attachment;
  used_.notify();
  Take take;
  takes_[agent] = &take;
  KJ_DEFER({
    if (!take.isOver) endTake(agent);
    for (const auto& task : take.tasks) queue_.takeBack(task.run);  // the call was cancelled
  });
  dispatch();
  const auto wait = std::min(request.getWaitMilliseconds(), rpc::bucket::WAIT_MILLISECONDS_MAX);
  if (!take.isOver)
    co_await take.over.wait().exclusiveJoin(parts_.timer.afterDelay(wait * kj::MILLISECONDS));
  if (auto pages = parts_.readers.prefetch(touchTaskFiles, take.tasks)) co_await *pages;
  encodeTasks(take.tasks, reply);
  take.tasks.clear();
  co_return 0;
}

void TaskService::encodeTasks(const std::vector<TaskQueue::Assignment>& tasks,
                              Reply::Builder reply) {
  std::vector<std::pair<const TaskQueue::Assignment*, std::optional<BucketFile>>> needed;
  const auto view = parts_.store.snapshot();
  for (const auto& task : tasks) {
    const bool isForFile = task.subject.file != kNoInode;
    std::optional<BucketFile> file;
    TaskQueue::Standing ended;
    try {
      if (isForFile) file = findBucketFile(*view, task.subject.file);
      if (isForFile && !file) ended.error = ESTALE;
    } catch (const kj::Exception&) {
      ended = {.error = EIO, .message = "the file's record is corrupt; run tfs fsck"};
    }
    const bool isRestored =
        task.subject.kind == TaskQueue::Kind::kRestore && file && !file->released;
    if (ended.error != 0 || isRestored)
      queue_.cancel(task.run, std::move(ended), now());
    else
      needed.emplace_back(&task, std::move(file));
  }
  auto out = reply.initTasks(needed.size());
  for (size_t i = 0; i < needed.size(); ++i) {
    const auto& [task, file] = needed[i];
    out[i].setId(task->run);
    out[i].setKind(static_cast<rpc::bucket::TaskKind>(task->subject.kind));
    out[i].setUrgency(static_cast<rpc::bucket::Urgency>(task->urgency));
    out[i].setBucket(task->subject.bucket);
    out[i].setForced(task->subject.isForced);
    if (file) encode(*file, out[i].initFile());
  }
}

int TaskService::report(SessionId session, capnp::List<rpc::bucket::Report>::Reader reports,
                        Reply::Builder reply) {
  using State = rpc::bucket::Report::State;
  if (reports.size() > kTaskReportsMax) return E2BIG;
  for (const auto each : reports)
    if (each.getState() > State::RETRY) return EINVAL;
  std::vector<uint64_t> unknown;
  bool freesRoom = false;
  const uint64_t failuresBefore = queue_.failures();
  for (const auto each : reports) {
    TaskQueue::Report report{each.getTask(), static_cast<TaskQueue::Progress>(each.getState()),
                             each.getError(), agentText(each.getMessage()),
                             each.hasProgress() ? encodeTaskProgress(each.getProgress()) : ""};
    // A caller would take these for the queue's own replies, and ask again for ever.
    if (report.error == EINPROGRESS || report.error == ENXIO) report.error = EIO;
    const bool isRunning = each.getState() == State::RUNNING;
    if (!queue_.report(session.value, std::move(report), now()) && isRunning)
      unknown.push_back(each.getTask());
    freesRoom = freesRoom || !isRunning;
    if (each.getState() == State::RETRY) statistics_.retries.add();
  }
  statistics_.failures.add(queue_.failures() - failuresBefore);
  if (freesRoom && queue_.waitsWithoutRoom(session.value, false)) endTake(session.value);
  dispatchSoon();
  reply.setUnknown(kj::arrayPtr(std::as_const(unknown).data(), unknown.size()));
  return 0;
}

kj::Promise<int> TaskService::shareFill(SessionId session, InodeId inode,
                                        Request::ShareFill::Reader request, Reply::Builder reply) {
  SharedFill shared{{request.getFill()}, decodeBucketOrigin(request.getOrigin()), {}};
  const auto numbers = request.getRanges();
  if (numbers.size() % 2 != 0 || numbers.size() / 2 > rpc::bucket::SHARED_RANGES_MAX)
    co_return EINVAL;
  for (uint64_t i = 0, end = 0; i < numbers.size(); i += 2) {
    const FileRange range{numbers[i], numbers[i + 1]};
    if (range.offsetBytes < end || std::max(range.offsetBytes, range.lengthBytes) > kFileBytesMax)
      co_return EINVAL;
    end = shared.ranges.emplace_back(range).endBytes();
  }
  if (!shared.ranges.empty() &&
      !related(*parts_.store.snapshot(), Relation::kOrphan, session, shared.fill))
    co_return ESTALE;
  // After a truncation its readers need not wait any longer, and the download is useless.
  if (const auto record = findInode(*parts_.store.snapshot(), inode);
      !record || !isReleased(*record)) {
    queue_.finish({TaskQueue::Kind::kRestore, inode, {}}, {}, now());
    co_return ESTALE;
  }
  const auto file = early_.of(inode);
  file->share(std::move(shared));
  const auto wait = std::min(request.getWaitMilliseconds(), rpc::bucket::WAIT_MILLISECONDS_MAX);
  if (wait != 0 && file->wanted().empty()) {
    const auto deadline = parts_.timer.now() + wait * kj::MILLISECONDS;
    co_await awaitEnd(session, /*task=*/0, deadline).exclusiveJoin(file->awaitReader());
  }
  const auto wanted = file->wanted();
  reply.setWanted(kj::arrayPtr(wanted.data(), wanted.size()));
  co_return 0;
}

// The tasks of requests that arrive together leave in one reply.
void TaskService::dispatchSoon() {
  if (takes_.empty() || std::exchange(isDispatchDue_, true)) return;
  parts_.tasks.add(kj::evalLater([this] {
    isDispatchDue_ = false;
    dispatch();
  }));
}

void TaskService::dispatch() {
  if (takes_.empty()) return;
  for (auto& [agent, tasks] : queue_.assign(now())) {
    takes_.at(agent)->tasks = std::move(tasks);
    endTake(agent);
  }
}

void TaskService::endTake(uint64_t agent) {
  const auto found = takes_.find(agent);
  if (found == takes_.end()) return;
  found->second->isOver = true;
  found->second->over.notify();
  takes_.erase(found);
  queue_.endTake(agent, now());
}

void TaskService::dropAgent(uint64_t agent) {
  endTake(agent);
  queue_.dropAgent(agent);
  attachments_.erase(agent);
  dispatchSoon();
}

void TaskService::detached(SessionId session, uint64_t attachment) {
  const auto found = attachments_.find(session.value);
  if (found != attachments_.end() && found->second == attachment) dropAgent(session.value);
}

kj::Promise<void> TaskService::runTicks() {
  for (;;) {
    while (!queue_.needsTicks()) co_await used_.wait();
    co_await parts_.timer.afterDelay(kTaskTick);
    queue_.tick(now());
    std::vector<uint64_t> gone;
    for (const auto [agent, attachment] : attachments_) {
      const auto session = parts_.sessions.find({agent});
      if (!session || session->ending || session->attachment != attachment ||
          !queue_.hasAgent(agent))
        gone.push_back(agent);
      // Its tasks of another MDT may have ended.
      if (queue_.waitsWithoutRoom(agent, true)) endTake(agent);
    }
    for (const uint64_t agent : gone) dropAgent(agent);
    dispatch();
  }
}

// ---- status ----

void TaskService::describe(rpc::bucket::Status::Builder status) const {
  status.setLeadingSeconds((now() - ledSince_) / kj::SECONDS);
  const auto agents = queue_.agents(now());
  auto agentsOut = status.initAgents(agents.size());
  for (size_t i = 0; i < agents.size(); ++i) {
    agentsOut[i].setName(agents[i].name);
    auto offers = agentsOut[i].initOffers(agents[i].offers.size());
    for (size_t next = 0; const auto& [bucket, offer] : agents[i].offers) {
      offers[next].setBucket(bucket);
      offers[next].setRoom(offer.room);
      offers[next++].setProblem(offer.problem);
    }
  }
  const auto buckets = queue_.buckets(now());
  auto queues = status.initQueues(buckets.size());
  for (size_t i = 0; i < buckets.size(); ++i) {
    const auto& bucket = buckets[i];
    queues[i].setBucket(bucket.name);
    queues[i].setQueued(bucket.queued);
    queues[i].setRunning(bucket.running);
    queues[i].setBlockedFiles(bucket.blockedFiles);
    queues[i].setLongestWaitSeconds(bucket.longestWait / kj::SECONDS);
    queues[i].setFailures(bucket.failures);
    if (bucket.failures == 0) continue;
    queues[i].setLastFailure(bucket.lastFailure);
    queues[i].setLastFailureSeconds(parts_.choices.clock().now().seconds -
                                    (bucket.sinceLastFailure / kj::SECONDS));
    if (bucket.lastCorruption.empty()) continue;
    queues[i].setLastCorruption(bucket.lastCorruption);
    queues[i].setLastCorruptionSeconds(parts_.choices.clock().now().seconds -
                                       (bucket.sinceLastCorruption / kj::SECONDS));
  }
}

BucketCounts TaskService::counts() const {
  BucketCounts counts{.agents = queue_.agents(now()).size()};
  for (const auto& bucket : queue_.buckets(now())) {
    counts.queued += bucket.queued;
    counts.running += bucket.running;
    counts.blockedFiles += bucket.blockedFiles;
    counts.longestWaitSeconds =
        std::max<uint64_t>(counts.longestWaitSeconds, bucket.longestWait / kj::SECONDS);
  }
  return counts;
}

}  // namespace trainfs::mds
