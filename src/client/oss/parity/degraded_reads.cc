#include "client/oss/parity/degraded_reads.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/task.h"
#include "client/oss/parity/fragment_queries.h"
#include "parity/block_recovery.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client {

namespace {

constexpr std::chrono::seconds kRowIdleMax{5};
constexpr std::chrono::seconds kDamageRememberedFor{5};
constexpr std::chrono::milliseconds kDegradedTick{500};

}  // namespace

void DegradedReads::read(const EncodedCallPtr& call, const UnitPiece& piece, int error) {
  call->addPart();
  const auto job = std::make_shared<Job>(call, piece);
  // The direct read may have covered other units too, so it proves no single block bad.
  if (error != 0) job->read.blocksFailed(piece.place().fragment, kWholeUnit, error);
  if (error == EIO) noteDamage(piece.extent.object);
  enqueue(job);
}

void DegradedReads::noteDamage(const ObjectId& object) {
  damaged_.add(object, EncodedCall::Clock::now() + kDamageRememberedFor);
}

// ---- Admission ----

void DegradedReads::enqueue(const JobPtr& job) {
  Jobs due;
  MutexLock lock(mutex_);
  const int error = queue_.size() >= kDegradedQueueMax ? EAGAIN : job->read.call()->obstacle();
  if (error != 0) {
    lock.unlock();
    job->read.call()->finishPart(error);
    return;
  }
  queue_.push_back(job);
  admit(due);
  const bool wasTicking = std::exchange(isTicking_, true);
  lock.unlock();
  if (!wasTicking) startTick();
  run(std::move(due));
}

// Only pinned rows keep the cache overfull, and each end of a pin comes here again.
void DegradedReads::admit(Jobs& due) {
  while (!queue_.empty()) {
    const JobPtr job = queue_.front();
    const uint64_t costBytes = job->read.costBytes();
    if (reservedBytes_ + costBytes > kDegradedBytesMax || cache_.isOverfull()) return;
    CachedRow& row = cache_.pin(job->read.piece().extent, job->read.row());
    queue_.pop_front();
    job->row = &row;
    job->reservedBytes = costBytes;
    reservedBytes_ += costBytes;
    admitted_[&row].push_back(job);
    due.push_back(job);
  }
}

void DegradedReads::release(const JobPtr& job, Jobs& due) {
  CachedRow* row = std::exchange(job->row, nullptr);
  const auto jobs = admitted_.find(row);
  std::erase(jobs->second, job);
  if (jobs->second.empty()) admitted_.erase(jobs);
  reservedBytes_ -= job->reservedBytes;
  cache_.unpin(*row);
  admit(due);
}

// ---- Running a job ----

void DegradedReads::run(Jobs due) {
  while (!due.empty())
    for (const JobPtr& job : std::exchange(due, {})) advance(job, due);
}

void DegradedReads::advance(const JobPtr& job, Jobs& due) {
  {
    const MutexLock lock(mutex_);
    if (job->row == nullptr || std::exchange(job->isRunning, true)) return;
  }
  UnitRead& read = job->read;
  const ObjectExtent& extent = read.piece().extent;
  for (;;) {
    const GroupState state = source_.groupState({.object = extent.object, .chain = extent.chain});
    MutexLock lock(mutex_);
    const bool isDone = read.isDone();
    int error = 0;
    if (!isDone) error = job->error != 0 ? job->error : read.call()->obstacle();
    UnitRead::Steps steps = error == 0 ? read.plan(*job->row, state, cache_) : UnitRead::Steps{};
    const Fetches fetches = steps.fails ? Fetches{} : prepareFetches(*job, steps);
    if (fetches.empty() && steps.deliveries.empty()) {
      job->isRunning = false;
      if (steps.awaitsFetch && !steps.fails) return;
      release(job, due);
      lock.unlock();
      if (steps.fails) {
        spdlog::error("object {} offset {}: too few good fragments in group {}; returning EIO",
                      objectIdHex(extent.object), extent.objectOffsetBytes,
                      chainName(extent.chain));
        error = EIO;
      }
      return isDone || error != 0 ? read.call()->finishPart(error) : spawn(retryLater(job));
    }
    const uint32_t attempt = read.attempt();
    lock.unlock();
    for (const auto& fetch : fetches) {
      source_.sendRead({fetch->piece}, attempt,
                       [this, fetch](Status status) { fetched(*fetch, status.errnoOrZero()); }, {});
    }
    if (!steps.deliveries.empty()) deliver(*job, steps.deliveries);
  }
}

void DegradedReads::deliver(Job& job, std::vector<UnitRead::Delivery>& deliveries) {
  parity::BlockRecovery recovery(codeOf(job.read.piece().extent.chain));
  uint64_t decodedBytes = 0;
  for (UnitRead::Delivery& delivery : deliveries) {
    job.read.deliver(delivery, recovery);
    if (delivery.isGood && !delivery.checksums.empty()) decodedBytes += kBlockBytes;
  }
  if (statistics_ != nullptr) statistics_->parityDecodedBytes += decodedBytes;
  const MutexLock lock(mutex_);
  for (UnitRead::Delivery& delivery : deliveries) job.read.noteDelivery(delivery, *job.row, cache_);
}

// The job holds no memory meanwhile, so a group that is down does not block the others.
Task<> DegradedReads::retryLater(JobPtr job) {
  FragmentQueries queries(source_, *job->read.call(), job->read.piece().extent);
  if (co_await queries.isWaitInVain(job->read.attempt()))
    co_return job->read.call()->finishPart(EIO);
  const auto retry = [this, job](Status status) {
    if (!status) return job->read.call()->finishPart(status.errnoOrZero());
    job->read.startNextAttempt();
    enqueue(job);
  };
  source_.after(pauseAfterAttempt(job->read.attempt()), retry, job->read.call()->unwanted());
}

// ---- Fetching ----

DegradedReads::Fetches DegradedReads::prepareFetches(const Job& job, const UnitRead::Steps& steps) {
  Fetches fetches;
  for (uint32_t i = 0; i < job.row->units.size(); ++i) {
    if ((steps.tables >> i & 1U) != 0) fetches.push_back(prepareFetch(job, i, 0));
    for (UnitBlocks left = steps.runs.at(i) | steps.singles.at(i); left != 0;) {
      const int first = std::countr_zero(left);
      const int count = std::max(std::countr_one(steps.runs.at(i) >> first), 1);
      fetches.push_back(prepareFetch(job, i, blockRun(first, count)));
      left &= ~blockRun(first, count);
    }
  }
  return fetches;
}

std::shared_ptr<DegradedReads::Fetch> DegradedReads::prepareFetch(const Job& job, uint32_t fragment,
                                                                  UnitBlocks blocks) {
  const ObjectExtent& whole = job.read.piece().extent;
  const uint64_t firstBlock = job.read.row() * kBlocksPerUnit;
  auto fetch = std::make_shared<Fetch>();
  fetch->row = &cache_.pin(whole, job.read.row());
  fetch->fragment = fragment;
  fetch->blocks = blocks;
  CachedRow::Unit& unit = fetch->row->units[fragment];
  uint64_t offsetBytes = 0;
  std::span<std::byte> data;
  if (blocks == 0) {
    unit.isTableComing = true;
    fetch->table.resize(size_t{kBlocksPerUnit} * codeOf(whole.chain).data);
    offsetBytes = job.read.piece().shape().tableOffset(firstBlock);
    data = std::as_writable_bytes(std::span(fetch->table));
  } else {
    unit.coming |= blocks;
    fetch->buffer = cache_.allocate(std::popcount(blocks));
    offsetBytes = (firstBlock + std::countr_zero(blocks)) * kBlockBytes;
    data = {fetch->buffer.memory.get(), size_t{fetch->buffer.blocks} * kBlockBytes};
  }
  fetch->piece = {.extent = {.object = fragmentId(whole.object, fragment),
                             .chain = whole.chain,
                             .objectOffsetBytes = offsetBytes,
                             .lengthBytes = data.size()},
                  .data = data,
                  .mustExist = true};
  return fetch;
}

void DegradedReads::fetched(Fetch& fetch, int error) {
  CachedRow& row = *fetch.row;
  if (error == EIO && fetch.fragment < codeOf(fetch.piece.extent.chain).data)
    noteDamage(row.key.first);
  MutexLock lock(mutex_);
  CachedRow::Unit& unit = row.units[fetch.fragment];
  unit.coming &= ~fetch.blocks;
  if (fetch.blocks == 0) {
    unit.isTableComing = false;
    if (error == 0) unit.table = std::move(fetch.table);
  } else if (error == 0) {
    for (uint32_t i = 0; i < fetch.buffer.blocks; ++i)
      unit.blocks.at(std::countr_zero(fetch.blocks) + i) =
          &fetch.buffer.memory[size_t{i} * kBlockBytes];
    row.buffers.push_back(std::move(fetch.buffer));
  } else {
    cache_.giveBack(std::move(fetch.buffer));
  }
  const auto jobs = admitted_.find(&row);
  Jobs due = jobs == admitted_.end() ? Jobs{} : jobs->second;
  for (const JobPtr& job : due) {
    if (error == 0) break;
    if (!isFragmentError(error))
      job->error = error;
    else if (fetch.blocks == 0)
      job->read.tableFailed(fetch.fragment, error);
    else
      job->read.blocksFailed(fetch.fragment, fetch.blocks, error);
  }
  cache_.unpin(row);
  admit(due);
  lock.unlock();
  run(std::move(due));
}

// ---- Ending waits ----

void DegradedReads::withdraw() {
  {
    const MutexLock lock(mutex_);
    if (queue_.empty() && admitted_.empty()) return;
  }
  source_.after({}, [this](Status) { sweep(); }, {});
}

// Ends the jobs whose call is unwanted, has failed or has timed out.
void DegradedReads::sweep() {
  Jobs ended;
  Jobs due;
  MutexLock lock(mutex_);
  for (JobPtr& job : std::exchange(queue_, {})) {
    job->error = job->read.call()->obstacle();
    if (job->error != 0)
      ended.push_back(std::move(job));
    else
      queue_.push_back(std::move(job));
  }
  for (const auto& [row, jobs] : admitted_)
    for (const JobPtr& job : jobs)
      if (job->read.call()->obstacle() != 0) due.push_back(job);
  admit(due);
  lock.unlock();
  for (const JobPtr& job : ended) job->read.call()->finishPart(job->error);
  run(std::move(due));
}

void DegradedReads::startTick() {
  const auto tick = [this](Status status) {
    sweep();
    MutexLock lock(mutex_);
    cache_.expire(EncodedCall::Clock::now() - kRowIdleMax);
    const bool goesOn = status && !(cache_.isEmpty() && queue_.empty());
    isTicking_ = goesOn;
    lock.unlock();
    if (goesOn) startTick();
  };
  source_.after(kDegradedTick, tick, {});
}

}  // namespace trainfs::client
