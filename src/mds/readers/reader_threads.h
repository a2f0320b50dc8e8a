// The threads that read an MDT's store for its event loop. A job runs in one of two lanes: jobs in
// the memory lane never wait for the disk, so a slow disk cannot delay them. Threads start on
// demand. Created, called and destroyed on the event loop.
#pragma once

#include <kj/async.h>

#include <array>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "mds/base/condition.h"
#include "mds/base/statistics.h"
#include "trainfs/base/mutex.h"

namespace trainfs::mds {

enum class ReadLane : uint8_t { kMemory, kDisk };

// A job may outlive its request, so it owns all that it uses, apart from the store. It is destroyed
// on the event loop.
class ReadJob {
 public:
  virtual ~ReadJob() noexcept(false) = default;
  // On a reader thread; it must not throw. False: the job has to run again in the disk lane.
  virtual bool run(ReadLane lane) = 0;

 private:
  friend class ReaderThreads;
  std::atomic<bool> isCancelled_ = false;
  kj::Own<kj::PromiseFulfiller<void>> finished_;
};

class ReaderThreads {
 public:
  static constexpr size_t kDiskThreadsMax = 32;

  using Yield = std::function<kj::Promise<void>()>;  // see Network::yield
  ReaderThreads(size_t memoryThreadsMax, Yield yield, ReaderStatistics& statistics);
  ~ReaderThreads() noexcept(false);

  // Resolves when the job has run. The caller limits the number of jobs.
  kj::Promise<void> submit(std::shared_ptr<ReadJob> job, ReadLane lane);
  // Jobs that are queued or running in the lane.
  size_t pending(ReadLane lane) const { return pending_[static_cast<size_t>(lane)]; }
  // Waits for the running jobs, and rejects all promises with DISCONNECTED.
  void stop();

 private:
  // The loop polls its sockets after this many results, as it does after so many new requests.
  static constexpr size_t kResultsPerPollMax = 32;
  // The threads pause while this many results wait for the loop.
  static constexpr size_t kResultsMax = 128;

  using Jobs = std::deque<std::shared_ptr<ReadJob>>;
  struct Lane {
    Jobs queued;
    std::vector<std::thread> threads;
    size_t threadsMax = 0;
    size_t running = 0;  // threads that have a job
  };

  kj::Promise<void> dispatchForever();
  kj::Promise<void> deliverForever();
  void enqueue(std::shared_ptr<ReadJob> job, ReadLane lane) REQUIRES(mutex_);
  void addThread(ReadLane lane) REQUIRES(mutex_);
  void work(ReadLane lane);
  void finish(std::shared_ptr<ReadJob> job, ReadLane lane, bool isFinished) REQUIRES(mutex_);

  const Yield yield_;
  ReaderStatistics& statistics_;
  std::array<std::atomic<size_t>, 2> pending_{};
  std::array<std::condition_variable, 2> wake_;

  Mutex mutex_;
  std::array<Lane, 2> lanes_ GUARDED_BY(mutex_);
  Jobs results_ GUARDED_BY(mutex_);
  kj::Own<kj::CrossThreadPromiseFulfiller<void>> bell_
      GUARDED_BY(mutex_);  // null: the loop is awake
  bool isStopping_ GUARDED_BY(mutex_) = false;

  // Of the event loop.
  std::vector<std::pair<std::shared_ptr<ReadJob>, ReadLane>> submitted_;
  Condition hasSubmitted_;
  bool isStopped_ = false;
  kj::Promise<void> dispatching_ = nullptr, delivering_ = nullptr;
  bool isStarted_ = false;
};

}  // namespace trainfs::mds
