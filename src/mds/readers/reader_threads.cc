#include "mds/readers/reader_threads.h"

#include <kj/debug.h>
#include <pthread.h>

#include <algorithm>
#include <cstdlib>
#include <system_error>
#include <utility>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t laneIndex(ReadLane lane) {
  return static_cast<size_t>(lane);
}

kj::Exception readersStopped() {
  return KJ_EXCEPTION(DISCONNECTED, "this server is stopping");
}

void abortForReaders(kj::Exception&& exception) {
  spdlog::critical("cannot exchange work with the reader threads, stopping: {}", words(exception));
  std::abort();
}

}  // namespace

ReaderThreads::ReaderThreads(size_t memoryThreadsMax, Yield yield, ReaderStatistics& statistics)
    : yield_(std::move(yield)), statistics_(statistics) {
  lanes_[laneIndex(ReadLane::kMemory)].threadsMax = memoryThreadsMax;
  lanes_[laneIndex(ReadLane::kDisk)].threadsMax = kDiskThreadsMax;
}

ReaderThreads::~ReaderThreads() noexcept(false) {
  stop();
}

// ---- the event loop ----

kj::Promise<void> ReaderThreads::submit(std::shared_ptr<ReadJob> job, ReadLane lane) {
  if (isStopped_) return readersStopped();
  if (!std::exchange(isStarted_, true)) {
    dispatching_ = dispatchForever().eagerlyEvaluate(
        [](kj::Exception&& exception) { abortForReaders(kj::mv(exception)); });
    delivering_ = deliverForever().eagerlyEvaluate(
        [](kj::Exception&& exception) { abortForReaders(kj::mv(exception)); });
  }
  auto finished = kj::newPromiseAndFulfiller<void>();
  job->finished_ = kj::mv(finished.fulfiller);
  ++pending_[laneIndex(lane)];
  submitted_.emplace_back(job, lane);
  hasSubmitted_.notify();
  return finished.promise.attach(kj::defer([job] { job->isCancelled_ = true; }));
}

// The jobs of all requests that are ready to run share one wake-up.
kj::Promise<void> ReaderThreads::dispatchForever() {
  for (;;) {
    while (submitted_.empty()) co_await hasSubmitted_.wait();
    co_await kj::evalLast([] {});
    std::array<size_t, 2> added{};
    {
      const MutexLock lock(mutex_);
      for (auto& [job, lane] : submitted_) {
        ++added[laneIndex(lane)];
        enqueue(std::move(job), lane);
      }
    }
    submitted_.clear();
    for (size_t lane = 0; lane < added.size(); ++lane)
      for (size_t i = 0; i < std::min(added[lane], kDiskThreadsMax); ++i) wake_[lane].notify_one();
  }
}

kj::Promise<void> ReaderThreads::deliverForever() {
  for (;;) {
    auto bell = kj::newPromiseAndCrossThreadFulfiller<void>();
    std::vector<std::shared_ptr<ReadJob>> finished;
    bool hasMore = false, wasFull = false;
    {
      const MutexLock lock(mutex_);
      wasFull = results_.size() >= kResultsMax;
      for (; !results_.empty() && finished.size() < kResultsPerPollMax; results_.pop_front())
        finished.push_back(std::move(results_.front()));
      hasMore = !results_.empty();
      if (!hasMore) bell_ = kj::mv(bell.fulfiller);
    }
    if (wasFull)
      for (auto& wake : wake_) wake.notify_all();
    for (const auto& job : finished) job->finished_->fulfill();
    finished.clear();
    if (hasMore)
      co_await yield_();
    else
      co_await bell.promise;
  }
}

void ReaderThreads::stop() {
  if (std::exchange(isStopped_, true)) return;
  std::vector<std::thread> threads;
  {
    const MutexLock lock(mutex_);
    isStopping_ = true;
    for (auto& lane : lanes_)
      for (auto& thread : std::exchange(lane.threads, {})) threads.push_back(std::move(thread));
  }
  for (auto& wake : wake_) wake.notify_all();
  for (auto& thread : threads) thread.join();
  dispatching_ = nullptr;
  delivering_ = nullptr;
  const MutexLock lock(mutex_);
  bell_ = nullptr;
  for (const auto& [job, lane] : std::exchange(submitted_, {})) results_.push_back(job);
  for (auto& lane : lanes_)
    for (const auto& job : std::exchange(lane.queued, {})) results_.push_back(job);
  for (const auto& job : std::exchange(results_, {})) job->finished_->reject(readersStopped());
  statistics_.waitingForDisk.set(0);
}

// ---- any thread ----

void ReaderThreads::enqueue(std::shared_ptr<ReadJob> job, ReadLane lane) {
  auto& state = lanes_[laneIndex(lane)];
  state.queued.push_back(std::move(job));
  if (lane == ReadLane::kDisk) statistics_.waitingForDisk.set(state.queued.size() + state.running);
  const bool isShort = state.queued.size() + state.running > state.threads.size();
  if (isShort && state.threads.size() < state.threadsMax && !isStopping_) addThread(lane);
}

void ReaderThreads::addThread(ReadLane lane) {
  auto& threads = lanes_[laneIndex(lane)].threads;
  try {
    threads.emplace_back([this, lane] { work(lane); });
  } catch (const std::system_error& error) {
    if (!threads.empty()) return;
    spdlog::critical("cannot start a thread that reads the metadata store, stopping: {}",
                     error.what());
    std::abort();
  }
}

// ---- the reader threads ----

void ReaderThreads::work(ReadLane lane) {
  pthread_setname_np(pthread_self(), lane == ReadLane::kMemory ? "reader" : "disk-reader");
  MutexLock lock(mutex_);
  auto& state = lanes_[laneIndex(lane)];
  for (;;) {
    while (!isStopping_ && (state.queued.empty() || results_.size() >= kResultsMax))
      wake_[laneIndex(lane)].wait(lock);
    if (isStopping_) return;
    auto job = std::move(state.queued.front());
    state.queued.pop_front();
    ++state.running;
    lock.unlock();
    const bool isFinished = job->isCancelled_ || job->run(lane);
    lock.lock();
    --state.running;
    --pending_[laneIndex(lane)];
    finish(std::move(job), lane, isFinished);
  }
}

void ReaderThreads::finish(std::shared_ptr<ReadJob> job, ReadLane lane, bool isFinished) {
  const auto& state = lanes_[laneIndex(lane)];
  if (isFinished) {
    (lane == ReadLane::kMemory ? statistics_.inMemory : statistics_.onDisk).add();
    results_.push_back(std::move(job));
  } else {
    ++pending_[laneIndex(ReadLane::kDisk)];
    enqueue(std::move(job), ReadLane::kDisk);
    wake_[laneIndex(ReadLane::kDisk)].notify_one();
  }
  if (lane == ReadLane::kDisk) statistics_.waitingForDisk.set(state.queued.size() + state.running);
  // Results from memory follow each other closely, so the last of a batch wakes the loop.
  const bool expectsMore =
      lane == ReadLane::kMemory && !state.queued.empty() && results_.size() < kResultsPerPollMax;
  if (results_.empty() || expectsMore || bell_.get() == nullptr) return;
  bell_->fulfill();
  bell_ = nullptr;
}

}  // namespace trainfs::mds
