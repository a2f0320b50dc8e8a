#include "mds/maintenance/buckets/task_queue.h"

#include <algorithm>
#include <cerrno>
#include <tuple>
#include <utility>

namespace trainfs::mds {
namespace {

// Such as a wrong name of a bucket, or a conflict. It says nothing about the cluster's health.
bool isCallersMistake(TaskQueue::Kind kind, int error) {
  if (kind != TaskQueue::Kind::kExport) return kind == TaskQueue::Kind::kProbe;
  return error == EEXIST || error == EINVAL || error == EROFS || error == EILSEQ ||
         error == ENAMETOOLONG || error == ESTALE;
}

}  // namespace

TaskQueue::TaskQueue(const Limits& limits, uint64_t firstId, kj::TimePoint now,
                     std::function<void(TaskId)> onEnded)
    : limits_(limits),
      nextId_(firstId),
      createdAt_(now),
      sweptAt_(now),
      onEnded_(std::move(onEnded)) {}

TaskQueue::Rank TaskQueue::rankOf(const Task& task) {
  if (!isForFile(task.key.kind)) return kWholeBucket;
  if (task.urgency == Urgency::kReader) return kReaders;
  return task.urgency == Urgency::kCommand ? kCommands : kPrefetches;
}

TaskQueue::Line& TaskQueue::lineOf(const Task& task) {
  return task.state == State::kReady ? task.bucket->ready[rankOf(task)] : task.bucket->others;
}

void TaskQueue::move(Position task, State state, Urgency urgency, bool toFront) {
  Line& from = lineOf(*task);
  task->state = state;
  task->urgency = urgency;
  Line& to = lineOf(*task);
  const auto place = toFront ? to.begin() : to.end();
  if (&from != &to || place != task) to.splice(place, from, task);
}

kj::Duration TaskQueue::retryDelay(uint8_t retries) {
  return std::min(kRetryDelayLeast * (int64_t{1} << std::min<int>(retries, 16)), kRetryDelayMost);
}

std::optional<TaskQueue::Key> TaskQueue::keyOf(const Subject& subject) const {
  if (isForFile(subject.kind)) return Key{subject.file.value, subject.kind};
  const auto bucket = buckets_.find(subject.bucket);
  if (bucket == buckets_.end()) return std::nullopt;
  return Key{bucket->second.number, subject.kind};
}

// ---- for callers ----

Result<TaskQueue::Position> TaskQueue::add(const Subject& subject, Urgency urgency,
                                           kj::TimePoint now) {
  if (!buckets_.contains(subject.bucket) && buckets_.size() >= limits_.buckets)
    return Errno(EAGAIN);
  Bucket& bucket = buckets_[subject.bucket];
  if (bucket.number == 0) bucket = {.name = subject.bucket, .number = nextId_++};
  bucket.usedAt = now;
  const bool usesReserve = urgency == Urgency::kReader || !isForFile(subject.kind);
  if (tasks_.size() >= limits_.tasks + (usesReserve ? limits_.reserve : 0) ||
      bucket.tasks >= limits_.tasksPerBucket + (usesReserve ? limits_.reservePerBucket : 0) ||
      (urgency == Urgency::kPrefetch && roomForPrefetches(subject.bucket, now) == 0))
    return Errno(EAGAIN);
  Task task{.id = nextId_++, .key = *keyOf(subject), .bucket = &bucket, .urgency = urgency};
  Line& line = lineOf(task);
  const auto position = line.insert(line.end(), std::move(task));
  tasks_.emplace(position->key, position);
  ++bucket.tasks;
  return position;
}

Result<TaskQueue::TaskId> TaskQueue::submit(const Subject& subject, Urgency urgency,
                                            kj::TimePoint now) {
  const auto key = keyOf(subject);
  const auto found = key ? tasks_.find(*key) : tasks_.end();
  const auto added = found != tasks_.end() ? found->second : add(subject, urgency, now);
  if (!added) return added.error();
  const auto task = *added;
  if (urgency < task->urgency)
    move(task, task->state == State::kRunning ? State::kRunning : State::kReady, urgency);
  task->isCommanded = task->isCommanded || urgency == Urgency::kCommand;
  task->isAwaited = task->isAwaited || urgency != Urgency::kPrefetch;
  if (urgency == Urgency::kReader)
    task->bucket->blocked.try_emplace(task->key, Blocked{now, now}).first->second.askedAt = now;
  const bool mayMissChanges = subject.kind == Kind::kExport || subject.kind == Kind::kRefresh;
  TaskId id = task->id;
  if ((mayMissChanges || subject.isForced) && task->state == State::kRunning) {
    if (task->details->successor == 0) task->details->successor = nextId_++;
    id = task->details->successor;
  }
  if (subject.isForced) task->bucket->forced[subject.kind] = id;
  return id;
}

std::optional<TaskQueue::Standing> TaskQueue::find(const Subject& subject, TaskId id) const {
  const auto key = keyOf(subject);
  if (!key || id == 0) return std::nullopt;
  if (const auto outcome = outcomes_.find(id); outcome != outcomes_.end())
    return outcome->second.key == *key ? std::optional(outcome->second.standing) : std::nullopt;
  const auto found = tasks_.find(*key);
  if (found == tasks_.end()) return std::nullopt;
  const Task& task = *found->second;
  if (!task.details) return task.id == id ? std::optional(Standing{}) : std::nullopt;
  if (task.details->successor == id) return Standing{.message = task.details->message};
  if (task.id != id) return std::nullopt;
  return Standing{.message = task.details->message, .progress = task.details->progress};
}

void TaskQueue::finish(const Subject& subject, std::string progress, kj::TimePoint now) {
  const auto key = keyOf(subject);
  const auto found = key ? tasks_.find(*key) : tasks_.end();
  if (found != tasks_.end()) end(found->second, {.progress = std::move(progress)}, now);
}

bool TaskQueue::isOffered(const std::string& bucket, kj::TimePoint now) const {
  return now < createdAt_ + kOfferLifetime ||
         std::ranges::any_of(
             agents_,
             [&](const auto& each) {
               const Agent& agent = each.second;
               return agent.isOffering(now) &&
                      (bucket.empty() ? !agent.offers.empty() : agent.offers.contains(bucket));
             });
}

size_t TaskQueue::roomForPrefetches(const std::string& bucket, kj::TimePoint now) const {
  const auto found = buckets_.find(bucket);
  if (found != buckets_.end() && now < found->second.prefetchesPausedUntil) return 0;
  const size_t queued = found == buckets_.end() ? 0 : found->second.ready[kPrefetches].size();
  return limits_.prefetchesPerBucket - std::min(queued, limits_.prefetchesPerBucket);
}

bool TaskQueue::has(const Subject& subject) const {
  const auto key = keyOf(subject);
  return key && tasks_.contains(*key);
}

// ---- for agents ----

bool TaskQueue::beginTake(AgentId id, std::string name, Offers offers, kj::TimePoint now) {
  if (!agents_.contains(id) && agents_.size() >= limits_.agents) return false;
  Agent& agent = agents_[id];
  agent.name = std::move(name);
  agent.offers = std::move(offers);
  agent.isWaiting = true;
  agent.tookAt = now;
  agent.unreceived.clear();
  return true;
}

void TaskQueue::endTake(AgentId id, kj::TimePoint now) {
  const auto found = agents_.find(id);
  if (found != agents_.end() && std::exchange(found->second.isWaiting, false))
    found->second.tookAt = now;
}

TaskQueue::Offer* TaskQueue::offerFor(Agent& agent, const std::string& bucket, bool isUrgent) {
  const auto room = [](const auto& each) { return each.second.room; };
  const auto found =
      bucket.empty() ? std::ranges::max_element(agent.offers, {}, room) : agent.offers.find(bucket);
  return found != agent.offers.end() && found->second.hasRoom(isUrgent) ? &found->second : nullptr;
}

TaskQueue::Assignments TaskQueue::assign(kj::TimePoint now) {
  Assignments given;
  for (const Rank rank : {kReaders, kWholeBucket, kCommands, kPrefetches})
    for (auto& [name, bucket] : buckets_)
      if (rank < kCommands || bucket.pausedUntil <= now) assignLine(bucket, rank, given, now);
  for (const auto& [id, tasks] : given) endTake(id, now);
  return given;
}

void TaskQueue::assignLine(Bucket& bucket, Rank rank, Assignments& given, kj::TimePoint now) {
  struct Candidate {
    AgentId id;
    Agent* agent;
    Offer* offer;
  };
  Line& line = bucket.ready[rank];
  if (line.empty()) return;
  const bool isUrgent = rank < kCommands;
  const auto isFull = [&](const Candidate& each) {
    return !each.offer->hasRoom(isUrgent) || each.agent->unreceived.size() >= limits_.tasksPerTake;
  };
  std::vector<Candidate> candidates;
  for (auto& [id, agent] : agents_)
    if (Offer* offer = agent.isWaiting ? offerFor(agent, bucket.name, isUrgent) : nullptr)
      candidates.push_back({id, &agent, offer});
  while (!line.empty() && runs_.size() < limits_.running) {
    std::erase_if(candidates, isFull);
    if (candidates.empty()) return;
    const auto task = line.begin();
    if (!task->details) task->details = std::make_unique<Details>();
    Details& details = *task->details;
    // An agent with a problem still gets other tasks, or it would never see the problem end.
    const Candidate chosen = std::ranges::min(candidates, {}, [&](const Candidate& each) {
      return std::tuple(rank == kReaders && !each.offer->problem.empty(), each.id == details.agent,
                        each.agent->runs.size(), each.agent->tookAt);
    });
    move(task, State::kRunning, task->urgency);
    details.run = nextId_++;
    details.agent = chosen.id;
    details.takenAs = task->urgency;
    details.deadline = now + kLease;
    runs_.emplace(details.run, task);
    ++bucket.running;
    --(chosen.offer->room > 0 ? chosen.offer->room : chosen.offer->urgentRoom);
    chosen.agent->runs.insert(details.run);
    chosen.agent->unreceived.push_back(details.run);
    const InodeId file = isForFile(task->key.kind) ? InodeId{task->key.number} : kNoInode;
    given[chosen.id].push_back({details.run, {task->key.kind, file, bucket.name}, task->urgency});
    given[chosen.id].back().subject.isForced = bucket.forced[task->key.kind] == task->id;
  }
}

bool TaskQueue::waitsWithoutRoom(AgentId id, bool hasWork) const {
  const auto agent = agents_.find(id);
  if (agent == agents_.end() || !agent->second.isWaiting) return false;
  return std::ranges::any_of(agent->second.offers, [&](const auto& offer) {
    if (offer.second.room > 0 || !hasWork) return offer.second.room == 0;
    const auto bucket = buckets_.find(offer.first);
    return bucket != buckets_.end() && bucket->second.tasks > bucket->second.others.size();
  });
}

bool TaskQueue::report(AgentId id, Report report, kj::TimePoint now) {
  if (const auto agent = agents_.find(id); agent != agents_.end())
    std::erase(agent->second.unreceived, report.run);
  const auto found = runs_.find(report.run);
  if (found == runs_.end() || found->second->details->agent != id) return false;
  const auto task = found->second;
  Details& details = *task->details;
  if (!report.progress.empty()) details.progress = std::move(report.progress);
  if (report.state == Progress::kEnded) {
    endReported(task, std::move(report), now);
    return true;
  }
  details.message = std::move(report.message);
  details.deadline = now + kLease;
  if (report.state == Progress::kRetry) retry(task, now);
  return true;
}

void TaskQueue::endRun(Task& task) {
  if (task.state != State::kRunning) return;
  runs_.erase(task.details->run);
  agents_.at(task.details->agent).runs.erase(task.details->run);
  --task.bucket->running;
}

void TaskQueue::retry(Position task, kj::TimePoint now) {
  Bucket& bucket = *task->bucket;
  // The exports of new files share one queue, whichever bucket they go to.
  if (!bucket.name.empty() && bucket.pausedUntil <= now) {
    bucket.pausedUntil = now + retryDelay(bucket.pauses);
    bucket.pauses += bucket.pauses < UINT8_MAX ? 1 : 0;
  }
  if (task->urgency == Urgency::kPrefetch) return end(task, {.error = ECANCELED}, now);
  endRun(*task);
  move(task, State::kDelayed, task->urgency);
  task->details->deadline = now + retryDelay(task->retries);
  task->retries += task->retries < UINT8_MAX ? 1 : 0;
  delays_.emplace(task->details->deadline, task->key);
}

void TaskQueue::endReported(Position task, Report report, kj::TimePoint now) {
  // An agent may drop a prefetch, which must not fail a caller that has come since.
  const bool wasPrefetch = task->details->takenAs == Urgency::kPrefetch;
  // finish() ends a restore that has stored its data, so this one was dropped.
  if (wasPrefetch && (report.error == 0 || report.error == ENOSPC))
    task->bucket->prefetchesPausedUntil = now + kPrefetchPause;
  if (wasPrefetch && task->urgency != Urgency::kPrefetch) return takeBack(report.run);
  // The first two say only that the file is in use.
  const bool isExpected =
      report.error == EBUSY || report.error == ECANCELED || (wasPrefetch && report.error == ENOSPC);
  if (report.error != 0 && !isExpected && !isCallersMistake(task->key.kind, report.error)) {
    ++failures_;
    ++task->bucket->failures;
    task->bucket->lastFailure = report.message;
    task->bucket->failedAt = now;
  }
  if (report.error == EBADMSG) {
    task->bucket->lastCorruption = report.message;
    task->bucket->corruptedAt = now;
  }
  Standing standing{.error = report.error,
                    .message = std::move(report.message),
                    .progress = std::move(task->details->progress)};
  end(task, std::move(standing), now);
}

void TaskQueue::end(Position task, Standing standing, kj::TimePoint now) {
  Bucket& bucket = *task->bucket;
  if (task->state == State::kRunning && standing.error == 0) bucket.pauses = 0;
  endRun(*task);
  bucket.usedAt = now;
  bucket.blocked.erase(task->key);
  if (task->isAwaited) {
    standing.hasEnded = true;
    const auto added = outcomes_.emplace(task->id, Outcome{task->key, now, std::move(standing)});
    outcomesByAge_.push_back(task->id);
    outcomeBytes_ += bytesOf(added.first->second);
    dropOldOutcomes(now);
    onEnded_(task->id);
  }
  if (task->details && task->details->successor != 0) {
    task->id = task->details->successor;
    task->details = nullptr;
    task->retries = 0;
    return move(task, State::kReady, task->urgency);
  }
  --bucket.tasks;
  tasks_.erase(task->key);
  lineOf(*task).erase(task);
}

void TaskQueue::cancel(RunId run, Standing outcome, kj::TimePoint now) {
  const auto found = runs_.find(run);
  if (found != runs_.end()) end(found->second, std::move(outcome), now);
}

void TaskQueue::takeBack(RunId run) {
  const auto found = runs_.find(run);
  if (found == runs_.end()) return;
  const auto task = found->second;
  endRun(*task);
  move(task, State::kReady, task->urgency, true);
}

void TaskQueue::dropAgent(AgentId id) {
  const auto found = agents_.find(id);
  if (found == agents_.end()) return;
  // The newest first, so that they keep their order.
  for (auto& runs = found->second.runs; !runs.empty();) takeBack(*runs.rbegin());
  agents_.erase(found);
}

// ---- time ----

size_t TaskQueue::bytesOf(const Outcome& outcome) {
  constexpr size_t kNodeBytes = 64;
  return kNodeBytes + sizeof(Outcome) + outcome.standing.message.size() +
         outcome.standing.progress.size();
}

void TaskQueue::dropOldOutcomes(kj::TimePoint now) {
  for (; !outcomesByAge_.empty(); outcomesByAge_.pop_front()) {
    const auto oldest = outcomes_.find(outcomesByAge_.front());
    if (outcomeBytes_ <= limits_.outcomeBytes && now < oldest->second.endedAt + kOutcomeLifetime)
      return;
    outcomeBytes_ -= bytesOf(oldest->second);
    outcomes_.erase(oldest);
  }
}

void TaskQueue::tick(kj::TimePoint now) {
  for (; !delays_.empty() && delays_.begin()->first <= now; delays_.erase(delays_.begin())) {
    const auto found = tasks_.find(delays_.begin()->second);
    if (found == tasks_.end()) continue;
    const auto task = found->second;
    if (task->state == State::kDelayed && task->details->deadline <= now)
      move(task, State::kReady, task->urgency);
  }
  if (now < sweptAt_ + 1 * kj::SECONDS) return;
  sweptAt_ = now;
  sweepAgents(now);
  sweepBuckets(now);
  dropOldOutcomes(now);
}

void TaskQueue::sweepAgents(kj::TimePoint now) {
  std::vector<RunId> lost;
  for (const auto& [run, task] : runs_)
    if (task->details->deadline <= now) lost.push_back(run);
  for (auto& [id, agent] : agents_)
    if (agent.tookAt + kReceiptTimeout <= now)
      for (const RunId run : std::exchange(agent.unreceived, {})) lost.push_back(run);
  std::ranges::sort(lost, std::greater());
  for (const RunId run : lost) takeBack(run);
  std::erase_if(agents_, [&](const auto& each) {
    return !each.second.isOffering(now) && each.second.runs.empty();
  });
}

void TaskQueue::sweepBuckets(kj::TimePoint now) {
  for (auto& [name, bucket] : buckets_) {
    std::erase_if(bucket.blocked, [&](const auto& each) {
      if (now < each.second.askedAt + kReaderTimeout) return false;
      const auto task = tasks_.at(each.first);
      move(task, task->state, task->isCommanded ? Urgency::kCommand : Urgency::kPrefetch, true);
      return true;
    });
  }
  // The outcomes of a bucket's own tasks need its number, and the status reports its failures.
  std::erase_if(buckets_, [&](const auto& each) {
    const Bucket& bucket = each.second;
    const kj::Duration lifetime = bucket.failures == 0 ? kOutcomeLifetime : 24 * kj::HOURS;
    return bucket.tasks == 0 && bucket.usedAt + lifetime <= now;
  });
}

// ---- status ----

std::vector<TaskQueue::AgentSummary> TaskQueue::agents(kj::TimePoint now) const {
  std::vector<AgentSummary> all;
  for (const auto& [id, agent] : agents_)
    if (agent.isOffering(now)) all.push_back({agent.name, agent.offers});
  return all;
}

std::vector<TaskQueue::BucketSummary> TaskQueue::buckets(kj::TimePoint now) const {
  std::vector<BucketSummary> all;
  for (const auto& [name, bucket] : buckets_) {
    BucketSummary summary{.name = name,
                          .queued = bucket.tasks - bucket.running,
                          .running = bucket.running,
                          .blockedFiles = bucket.blocked.size(),
                          .failures = bucket.failures,
                          .lastFailure = bucket.lastFailure,
                          .sinceLastFailure = now - bucket.failedAt,
                          .lastCorruption = bucket.lastCorruption,
                          .sinceLastCorruption = now - bucket.corruptedAt};
    for (const auto& [key, blocked] : bucket.blocked)
      summary.longestWait = std::max(summary.longestWait, now - blocked.since);
    all.push_back(std::move(summary));
  }
  return all;
}

}  // namespace trainfs::mds
