#include "client/dirops/batch_queue.h"

#include <kj/debug.h>

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <memory>
#include <optional>

#include "client/base/realtime.h"
#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client {

namespace {

using Kind = BatchedChange::Kind;

// Entries with the same key only wait for each other.
uint64_t keyOf(InodeId directory, std::string_view name) {
  return std::hash<InodeId>{}(directory) ^ std::hash<std::string_view>{}(name);
}

// The directory in which every lookup has to follow the change, or none.
InodeId wholeDirectoryOf(const BatchedChange& change) {
  if (change.kind == Kind::kMkdir) return change.inode;
  if (change.kind == Kind::kLink || change.kind == Kind::kUnlinkExtra) return change.otherDirectory;
  return change.kind == Kind::kSetAttr ? change.directory : kNoInode;
}

// The client caches a new inode already, so a new leader must learn of that without a reply.
void noteCached(const BatchedChange& change, HeldLeases& leases) {
  if (change.makesInode())
    leases.note(Node{.attributes = {.inode = change.inode}, .lease = change.directory});
  if (change.keepsInode())
    for (const InodeId directory : {change.directory, change.otherDirectory})
      leases.note(Node{.attributes = {.inode = change.inode}, .lease = directory});
  if (change.kind == Kind::kMkdir) {
    LookedUp empty;
    empty.keepName = true;
    empty.directory = change.inode;
    leases.note(empty);
  }
}

uint16_t mdtOf(const BatchedChange& change) {
  return (change.kind == Kind::kReturnHold ? change.directory : change.inode).birthMdt();
}

}  // namespace

// Urgent, because other clients and recalls wait for batches. The ordinary slots may all be taken
// by requests that wait for those clients.
class BatchQueue::Call final : public MdsCall {
 public:
  Call(BatchQueue& queue, uint16_t to, Batch batch)
      : MdsCall(MdsCallKind::kBatch), queue_(queue), batch_(std::move(batch)) {
    mdt = to;
    mutation = urgent = true;
  }

  // For a batch of a predecessor, which the MDS may have executed already.
  void resend(const RecordedChange::Request& request, MdsSlots::Slot held) {
    inherited_ = request;
    inheritedSlot_ = std::move(held);
  }

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& leases) override {
    const SessionId present = queue_.sessionOf(mdt);
    const auto id = inherited_.value_or(RecordedChange::Request{present, slot.number(), sequence});
    if (queue_.isLost(mdt, batch_) || id.session != present) co_return fail(EIO);
    for (auto& record : batch_.records) record.noteSent(id);
    auto request = session.executeBatchRequest();
    request.setSlot(id.slot);
    request.setSequence(id.sequence);
    auto list = request.initChanges(batch_.changes.size());
    for (uint32_t i = 0; const auto& change : batch_.changes) {
      wire::encodeChange(change, list[i++]);
      noteCached(change, leases);
    }
    const auto sentAt = Clock::now();
    auto response = co_await request.send();
    noteTimes(response, response.getError());
    if (response.getError() == E2BIG && batch_.changes.size() > 1) {
      done_ = true;
      co_return queue_.putBack(mdt, std::move(batch_));
    }
    if (response.getError() != 0) co_return fail(response.getError());
    queue_.noteClock(mdt, {decodeTime(response.getNow()), sentAt, Clock::now()});
    for (const auto& change : batch_.changes)
      if (change.kind == Kind::kRmdir) leases.note(Outcome{.removed = change.inode}, RmdirOp{});
    Reply reply{.retimed = response.getRetimed()};
    auto decode = [](rpc::Reply::Reader& reader) { return decodeOutcome(reader); };
    for (auto report : response.getReports()) {
      const auto& outcome = reply.reports.emplace_back(take(report, decode));
      if (outcome && outcome->node) leases.note(*outcome->node);
    }
    finish(std::move(reply));
  }

  void fail(int code) override { finish({.error = code}); }

 private:
  void finish(Reply reply) {
    if (!std::exchange(done_, true)) queue_.settle(mdt, batch_, std::move(reply));
  }

  BatchQueue& queue_;
  Batch batch_;
  std::optional<RecordedChange::Request> inherited_;
  MdsSlots::Slot inheritedSlot_;
  bool done_ = false;
};

bool BatchQueue::isFull(uint16_t mdt) {
  const std::lock_guard lock(mutex_);
  const Lane& lane = lanes_[mdt];
  return stopped_ || isSuspended() || lane.added - lane.settled >= kChangesMax;
}

bool BatchQueue::isEmpty() {
  const std::lock_guard lock(mutex_);
  return std::ranges::all_of(
      lanes_, [](const auto& each) { return each.second.settled == each.second.added; });
}

bool BatchQueue::hasMutations() {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(
      lanes_, [](const auto& each) { return each.second.settled < each.second.lastMutation; });
}

std::vector<BatchedChange> BatchQueue::mutations() {
  const std::lock_guard lock(mutex_);
  std::vector<BatchedChange> changes;
  for (const auto& [mdt, lane] : lanes_) {
    std::ranges::copy_if(lane.inFlight, std::back_inserter(changes), &BatchedChange::isMutation);
    for (const Waiting& waiting : lane.waiting)
      if (waiting.change.isMutation()) changes.push_back(waiting.change);
  }
  return changes;
}

std::string_view BatchQueue::brokenInvariant() {
  const std::lock_guard lock(mutex_);
  if (stopped_) return {};
  for (const auto& [mdt, lane] : lanes_) {
    const uint64_t notInFlight = lane.settled + lane.waiting.size();
    if (notInFlight > lane.added || lane.sending != (notInFlight < lane.added))
      return "each change is waiting, in the one batch in flight, or settled";
    if (!lane.waiting.empty() && !lane.sending && !lane.posted && !lane.gathering)
      return "a waiting change will be sent";
    if (!lane.waiters.empty() &&
        (lane.waiters.begin()->first <= lane.settled || lane.waiters.rbegin()->first > lane.wanted))
      return "requests wait only for unsettled changes that do not gather";
    if (lane.settled == lane.added &&
        lane.inodes.size() + lane.entries.size() + lane.directories.size() != 0)
      return "an empty queue holds up no request";
  }
  return {};
}

std::vector<InodeId> BatchQueue::changedDirectories() {
  const std::lock_guard lock(mutex_);
  std::vector<InodeId> ids;
  for (const auto& [mdt, lane] : lanes_)
    for (const auto& [id, number] : lane.directories) ids.push_back({id});
  return ids;
}

void BatchQueue::add(BatchedChange change, Pace pace, Answer<Outcome> answer) {
  const std::lock_guard lock(mutex_);
  addLocked(std::move(change), pace, std::move(answer));
}

bool BatchQueue::addUnlessFailed(BatchedChange change, uint64_t seen) {
  const std::lock_guard lock(mutex_);
  if (failures_ != seen || lanes_[mdtOf(change)].isFailing) return false;
  addLocked(std::move(change), Pace::kGather, nullptr);
  return true;
}

void BatchQueue::addLocked(BatchedChange change, Pace pace, Answer<Outcome> answer) {
  const uint16_t mdt = mdtOf(change);
  Lane& lane = lanes_[mdt];
  RecordedChange record(records_, change, ++lastRecorded_);
  append(lane, {std::move(change), std::move(answer), std::move(record)});
  if (pace == Pace::kAtOnce) lane.wanted = lane.added;
  schedule(mdt, lane);
}

void BatchQueue::append(Lane& lane, Waiting waiting) {
  const BatchedChange& change = waiting.change;
  const uint64_t number = ++lane.added;
  if (change.isMutation()) lane.lastMutation = number;
  if (change.inode != kNoInode) lane.inodes[change.inode.value] = number;
  if (change.isMutation()) lane.inodes[change.directory.value] = number;
  if (change.isMutation()) lane.directories[change.directory.value] = number;
  if (change.kind == Kind::kRmdir) lane.directories.erase(change.inode.value);
  if (change.changesEntry()) lane.entries[keyOf(change.directory, change.name)] = number;
  if (change.kind == Kind::kRename) {
    lane.directories[change.otherDirectory.value] = number;
    lane.entries[keyOf(change.otherDirectory, change.newName)] = number;
  }
  for (const InodeId other : {change.otherDirectory, change.replaced})
    if (other != kNoInode) lane.inodes[other.value] = number;
  if (const InodeId whole = wholeDirectoryOf(change); whole != kNoInode)
    lane.entries[keyOf(whole, {})] = number;
  lane.waiting.push_back(std::move(waiting));
}

// ---- after a restart ----

void BatchQueue::inherit(std::vector<RecordedChange> changes) {
  const std::lock_guard lock(mutex_);
  for (auto& record : changes) {
    auto change = record.change();
    Lane& lane = lanes_[mdtOf(change)];
    append(lane, {std::move(change), nullptr, std::move(record)});
    lane.wanted = lane.added;
  }
  for (auto& [mdt, lane] : lanes_) schedule(mdt, lane);
}

// A crash can leave only a part of a batch marked as sent. The MDS then has none of the batch, and
// the part is its start; or the MDS has all of it, and returns the stored result.
std::vector<std::unique_ptr<MdsCall>> BatchQueue::resumeBatches(const HoldSlot& holdSlot) {
  std::vector<std::unique_ptr<MdsCall>> calls;
  const std::lock_guard lock(mutex_);
  for (auto& [mdt, lane] : lanes_) {
    const auto request = lane.waiting.empty() ? std::nullopt : lane.waiting[0].record.request();
    if (!request) continue;
    size_t count = 0;
    while (count < lane.waiting.size() && lane.waiting[count].record.request() == request) ++count;
    auto call = std::make_unique<Call>(*this, mdt, takeBatch(lane, count));
    call->resend(*request, holdSlot(mdt, request->slot));
    calls.push_back(std::move(call));
  }
  return calls;
}

void BatchQueue::noteSession(SessionId session) {
  const std::lock_guard lock(mutex_);
  lanes_[session.mdt()].session = session;
}

SessionId BatchQueue::sessionOf(uint16_t mdt) {
  const std::lock_guard lock(mutex_);
  return lanes_[mdt].session;
}

// ---- waiting for changes ----

void BatchQueue::afterInode(InodeId inode, Next next) {
  after(inode.birthMdt(), &Lane::inodes, {inode.value}, std::move(next));
}

void BatchQueue::afterInodes(std::vector<InodeId> inodes, Next next) {
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(inodes, [this](InodeId inode) {
      return !lanes_[inode.birthMdt()].inodes.contains(inode.value);
    });
  }
  if (inodes.empty()) return next();
  const InodeId last = inodes.back();
  inodes.pop_back();
  afterInode(last, [this, inodes = std::move(inodes), next = std::move(next)]() mutable {
    afterInodes(std::move(inodes), std::move(next));
  });
}

void BatchQueue::afterEntry(InodeId directory, std::string_view name, Next next) {
  after(directory.birthMdt(), &Lane::entries, {keyOf(directory, name), keyOf(directory, {})},
        std::move(next));
}

void BatchQueue::after(uint16_t mdt, Numbers Lane::* numbers, std::initializer_list<uint64_t> keys,
                       Next next) {
  std::unique_lock lock(mutex_);
  Lane& lane = lanes_[mdt];
  uint64_t last = 0;
  for (const uint64_t key : keys)
    if (const auto found = (lane.*numbers).find(key); found != (lane.*numbers).end())
      last = std::max(last, found->second);
  if (last == 0) {
    lock.unlock();
    return next();
  }
  lane.waiters.emplace(last, std::move(next));
  lane.wanted = std::max(lane.wanted, last);
  schedule(mdt, lane);
}

void BatchQueue::afterMdt(uint16_t mdt, Next next) {
  std::unique_lock lock(mutex_);
  Lane& lane = lanes_[mdt];
  if (lane.settled == lane.added) {
    lock.unlock();
    return next();
  }
  lane.waiters.emplace(lane.added, std::move(next));
  lane.wanted = lane.added;
  schedule(mdt, lane);
}

void BatchQueue::afterAll(Next next) {
  afterLanes(0, std::move(next));
}

void BatchQueue::afterLost(uint16_t mdt, Next next) {
  std::unique_lock lock(mutex_);
  Lane& lane = lanes_[mdt];
  if (lane.lost > lane.settled) return void(lane.waiters.emplace(lane.lost, std::move(next)));
  lock.unlock();
  next();
}

void BatchQueue::afterLanes(uint16_t firstMdt, Next next) {
  std::unique_lock lock(mutex_);
  const auto busy = std::find_if(lanes_.lower_bound(firstMdt), lanes_.end(), [](const auto& each) {
    return each.second.settled != each.second.added;
  });
  if (busy == lanes_.end()) {
    lock.unlock();
    return next();
  }
  const uint16_t mdt = busy->first;
  lock.unlock();
  afterMdt(mdt,
           [this, mdt, next = std::move(next)]() mutable { afterLanes(mdt + 1, std::move(next)); });
}

bool BatchQueue::mayBeOutdated(InodeId directory, uint64_t mark) {
  const std::lock_guard lock(mutex_);
  return settledAt_[slotOf(directory)] > mark ||
         lanes_[directory.birthMdt()].inodes.contains(directory.value);
}

// ---- time ----

Time BatchQueue::now(uint16_t mdt) {
  const std::lock_guard lock(mutex_);
  const Time ofNode = realtime();
  return lanes_[mdt].clock.next(ofNode, Clock::now());
}

void BatchQueue::noteClock(uint16_t mdt, const ChangeClock::Reading& reading) {
  const std::lock_guard lock(mutex_);
  lanes_[mdt].clock.note(reading);
}

// ---- sending ----

void BatchQueue::schedule(uint16_t mdt, Lane& lane) {
  if (lane.sending || lane.posted || lane.waiting.empty()) return;
  if (lane.wanted > lane.settled || lane.waiting.size() >= lane.batchMax) {
    lane.posted = true;
    inbox_.post([this, mdt] { sendNext(mdt, &Lane::posted); });
  } else if (!std::exchange(lane.gathering, true)) {
    later_(lane.gatherTime, [this, mdt] { sendNext(mdt, &Lane::gathering); });
  }
}

BatchQueue::Batch BatchQueue::takeBatch(Lane& lane, size_t count) {
  lane.sending = true;
  lane.gatherTime = count >= kStreamChangesMin ? kStreamGatherTime : kGatherTime;
  Batch batch{.first = lane.settled + 1};
  for (; count != 0; --count) {
    Waiting& next = lane.waiting.front();
    batch.changes.push_back(std::move(next.change));
    batch.answers.push_back(std::move(next.answer));
    batch.records.push_back(std::move(next.record));
    lane.waiting.pop_front();
  }
  lane.inFlight = batch.changes;
  return batch;
}

void BatchQueue::sendNext(uint16_t mdt, bool Lane::* trigger) {
  Batch batch;
  {
    const std::lock_guard lock(mutex_);
    Lane& lane = lanes_[mdt];
    lane.*trigger = false;
    if (lane.sending || lane.waiting.empty()) return;
    size_t count = std::min(lane.waiting.size(), lane.batchMax);
    // Lost changes fail together, so that the ledger has them before a call of the next session.
    if (lane.lost > lane.settled) count = lane.lost - lane.settled;
    batch = takeBatch(lane, count);
  }
  inbox_.put(std::make_unique<Call>(*this, mdt, std::move(batch)));
}

void BatchQueue::lose(uint16_t mdt) {
  const std::lock_guard lock(mutex_);
  Lane& lane = lanes_[mdt];
  lane.lost = lane.wanted = lane.added;
  schedule(mdt, lane);
}

void BatchQueue::stop() {
  std::map<uint16_t, Lane> dropped;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  stopped_ = true;
  dropped.swap(lanes_);
}

bool BatchQueue::isLost(uint16_t mdt, const Batch& batch) {
  const std::lock_guard lock(mutex_);
  return batch.first <= lanes_[mdt].lost;
}

void BatchQueue::putBack(uint16_t mdt, Batch batch) {
  const std::lock_guard lock(mutex_);
  Lane& lane = lanes_[mdt];
  for (size_t i = batch.changes.size(); i-- != 0;) {
    batch.records[i].noteUnsent();
    lane.waiting.push_front(
        {std::move(batch.changes[i]), std::move(batch.answers[i]), std::move(batch.records[i])});
  }
  lane.batchMax = batch.changes.size() / 2;
  lane.inFlight = {};
  lane.sending = false;
  schedule(mdt, lane);
}

// The MDS does the same within a batch. Each cancelled change leaves one that has no effect.
BatchQueue::Batch BatchQueue::cancelDependents(uint16_t mdt) {
  const std::lock_guard lock(mutex_);
  Lane& lane = lanes_[mdt];
  lane.isFailing = true;
  Batch cancelled;
  if (lane.lost == lane.added) return cancelled;  // All of them fail anyway.
  // The reply does not say which change has failed, so any rename or link of the batch may have.
  bool mayLackName = std::ranges::any_of(lane.inFlight, &BatchedChange::publishes);
  for (Waiting& waiting : lane.waiting) {
    const BatchedChange& change = waiting.change;
    if (!change.publishes() && !(change.unlinksFile() && mayLackName)) continue;
    mayLackName = true;
    cancelled.changes.push_back(std::exchange(waiting.change, {.kind = Kind::kReturnHold}));
    cancelled.records.push_back(std::exchange(waiting.record, {}));
    lane.lastCancelled = lane.added;
  }
  return cancelled;
}

// A failure is recorded first, so that an fsync that stops waiting finds it. Its own records end
// last, so that a successor would cancel the same changes.
void BatchQueue::settle(uint16_t mdt, Batch& batch, Reply reply) {
  const bool failed = reply.error != 0 && reply.error != ESHUTDOWN;
  Batch cancelled = failed ? cancelDependents(mdt) : Batch{};
  if (failed || reply.retimed) events_.batchDiverged(batch.changes, reply.error);
  if (!cancelled.changes.empty()) events_.batchDiverged(cancelled.changes, ECANCELED);
  cancelled.records.clear();
  batch.records.clear();
  auto waiters = advance(mdt, batch, reply.retimed);
  size_t reports = 0;
  for (size_t i = 0; i < batch.changes.size(); ++i) {
    const bool isReport = batch.changes[i].kind == Kind::kReport;
    Result<Outcome> result = Outcome{};
    if (reply.error != 0 || (isReport && reports == reply.reports.size()))
      result = Errno(EIO);
    else if (isReport)
      result = std::move(reply.reports[reports++]);
    if (batch.answers[i]) batch.answers[i](std::move(result));
  }
  for (auto& next : waiters) next();
}

std::vector<BatchQueue::Next> BatchQueue::advance(uint16_t mdt, const Batch& batch, bool retimed) {
  const std::lock_guard lock(mutex_);
  Lane& lane = lanes_[mdt];
  lane.settled += batch.changes.size();
  lane.inFlight = {};
  ++settled_;
  auto erase = [&](Numbers& numbers, uint64_t key) {
    const auto found = numbers.find(key);
    if (found != numbers.end() && found->second <= lane.settled) numbers.erase(found);
  };
  for (const auto& change : batch.changes) {
    erase(lane.inodes, change.inode.value);
    if (!change.isMutation()) continue;
    settledAt_[slotOf(change.directory)] = settled_;
    erase(lane.inodes, change.directory.value);
    erase(lane.directories, change.directory.value);
    erase(lane.entries, keyOf(wholeDirectoryOf(change), {}));
    erase(lane.entries, keyOf(change.directory, change.name));
    if (!change.keepsInode()) continue;
    settledAt_[slotOf(change.otherDirectory)] = settled_;
    erase(lane.inodes, change.otherDirectory.value);
    erase(lane.inodes, change.replaced.value);
    erase(lane.directories, change.otherDirectory.value);
    erase(lane.entries, keyOf(change.otherDirectory, change.newName));
  }
  if (lane.lastCancelled >= batch.first)
    for (Numbers* numbers : {&lane.inodes, &lane.entries, &lane.directories})
      std::erase_if(*numbers, [&](const auto& each) { return each.second <= lane.settled; });
  if (std::exchange(lane.isFailing, false)) ++failures_;
  std::vector<Next> ready;
  while (!lane.waiters.empty() && lane.waiters.begin()->first <= lane.settled)
    ready.push_back(std::move(lane.waiters.extract(lane.waiters.begin()).mapped()));
  if (retimed) lane.clock.noteRetimed(Clock::now());
  if (lane.waiting.empty()) lane.batchMax = kBatchChangesMax;
  lane.sending = false;
  schedule(mdt, lane);
  return ready;
}

}  // namespace trainfs::client
