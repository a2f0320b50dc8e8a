// Runs the reads of encoded objects that cannot go straight to their fragment. They share fetched
// blocks, also those in flight. Thread-safe. Copying and decoding run without the lock, on the
// thread that has made them possible.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "base/task.h"
#include "client/base/statistics.h"
#include "client/oss/object_hints.h"
#include "client/oss/parity/encoded_call.h"
#include "client/oss/parity/fragment_source.h"
#include "client/oss/parity/row_cache.h"
#include "client/oss/parity/unit_read.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

inline constexpr uint64_t kRowCacheBytesMax = 96 * kMiB;
// What the running reads may add to that. Further ones queue.
inline constexpr uint64_t kDegradedBytesMax = 128 * kMiB;
// Beyond this, a read fails with EAGAIN. Callers bound theirs far below.
inline constexpr size_t kDegradedQueueMax = 131072;

class DegradedReads {
 public:
  // The source must complete all requests before this is destroyed. `statistics` may be null.
  DegradedReads(FragmentSource& source, Statistics* statistics)
      : source_(source), statistics_(statistics) {}

  // Adds a part to the call. `error` is that of a direct read of the piece, or 0.
  void read(const EncodedCallPtr& call, const UnitPiece& piece, int error) EXCLUDES(mutex_);
  // A read of one of its data fragments has recently failed with EIO.
  bool isDamaged(const ObjectId& object) const {
    return damaged_.contains(object, EncodedCall::Clock::now());
  }
  void withdraw() EXCLUDES(mutex_);

 private:
  // The mutex guards all of it, but for what UnitRead::deliver() uses.
  struct Job {
    Job(const EncodedCallPtr& call, const UnitPiece& piece) : read(call, piece) {}
    UnitRead read;
    CachedRow* row = nullptr;  // pinned while the job is admitted
    uint64_t reservedBytes = 0;
    bool isRunning = false;  // a thread is in advance(), and plans again before it leaves
    int error = 0;
  };
  using JobPtr = std::shared_ptr<Job>;
  using Jobs = std::vector<JobPtr>;
  // It pins its row, and goes on if the job that started it ends.
  struct Fetch {
    CachedRow* row = nullptr;
    uint32_t fragment = 0;
    UnitBlocks blocks = 0;  // consecutive; none: the table
    BlockBuffer buffer;
    std::vector<uint64_t> table;
    ReadPiece piece;
  };
  using Fetches = std::vector<std::shared_ptr<Fetch>>;

  void enqueue(const JobPtr& job) EXCLUDES(mutex_);
  void admit(Jobs& due) REQUIRES(mutex_);
  void release(const JobPtr& job, Jobs& due) REQUIRES(mutex_);
  void run(Jobs due) EXCLUDES(mutex_);
  void advance(const JobPtr& job, Jobs& due) EXCLUDES(mutex_);
  void deliver(Job& job, std::vector<UnitRead::Delivery>& deliveries) EXCLUDES(mutex_);
  Task<> retryLater(JobPtr job);
  Fetches prepareFetches(const Job& job, const UnitRead::Steps& steps) REQUIRES(mutex_);
  std::shared_ptr<Fetch> prepareFetch(const Job& job, uint32_t fragment, UnitBlocks blocks)
      REQUIRES(mutex_);
  void fetched(Fetch& fetch, int error) EXCLUDES(mutex_);
  void noteDamage(const ObjectId& object);
  void sweep() EXCLUDES(mutex_);
  void startTick();

  FragmentSource& source_;
  Statistics* const statistics_;
  ObjectHints damaged_;

  Mutex mutex_;
  RowCache cache_ GUARDED_BY(mutex_){kRowCacheBytesMax};
  std::deque<JobPtr> queue_ GUARDED_BY(mutex_);
  std::map<const CachedRow*, Jobs> admitted_ GUARDED_BY(mutex_);
  uint64_t reservedBytes_ GUARDED_BY(mutex_) = 0;
  bool isTicking_ GUARDED_BY(mutex_) = false;
};

}  // namespace trainfs::client
