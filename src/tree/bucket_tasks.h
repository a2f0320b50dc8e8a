// Has the bucket agents restore, release or export files (docs/design/buckets.md).
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "admin/services/bucket_client.h"
#include "base/worker_pool.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/mutex.h"
#include "tree/failure.h"

namespace trainfs::tfs {

// The ioctl kBucketCall.
BucketReply callBucket(int file, const FillBucketRequest& fill);
BucketChannel bucketChannelOf(Descriptor file);
// For such calls. That starts no read-ahead, and changes neither the atime nor the heat.
Descriptor openForBucketCall(const std::string& path);

// False also if the path is not on trainfs. It follows symbolic links.
bool isReleasedFile(const std::string& path);

// Queues a restore without waiting for it. The only failure is ENXIO, for a bucket without an
// agent: a read reports all others.
Failure requestRestore(const std::string& path);

// Keeps a limited number of tasks of one kind queued, and checks their outcomes. It belongs to one
// thread, which also runs the callbacks.
class BucketTasks {
 public:
  struct Outcome {
    std::string path;
    uint64_t sizeBytes = 0;
    // ENODATA: a release of a file without an origin. EBUSY: it is dirty, or open for writing.
    Failure error = {};
    bool wasNeeded = false;  // false: there was nothing to do
    bool isDirty = false;    // with EBUSY
  };
  struct Options {
    rpc::bucket::TaskKind kind;
    std::function<void(const Outcome&)> ended;
    Warn warn;                        // why tasks have to wait
    std::function<void()> idle = {};  // a few times a second, to show progress
    bool waits = true;                // false: a task ends once it is queued (export: started)
  };

  explicit BucketTasks(Options options);
  ~BucketTasks() { stopped_ = true; }

  // Blocks while too many tasks have not ended.
  void add(std::string path, uint64_t sizeBytes, BucketChannel channel);
  void finish();
  // An outcome has shown that no further task can succeed. The others are then dropped.
  bool hasStopped() const { return stopped_; }
  // What the unfinished tasks have transferred.
  uint64_t partialBytes() const { return partialBytes_; }

 private:
  using Clock = std::chrono::steady_clock;
  struct Task;

  void waitUntilFewerThan(size_t limit);
  void step(const std::shared_ptr<Task>& task);
  bool advance(Task& task);
  void check(Task& task) const;
  bool concludeBusy(Task& task, const BucketReply& reply);
  void noteWaiting(const std::string& reason);

  const Options options_;
  const size_t tasksMax_;
  const Clock::time_point startedAt_ = Clock::now();
  size_t unfinished_ = 0;
  std::string shownReason_;
  Clock::time_point nextWarning_, nextIdle_;
  std::atomic<bool> stopped_{false};
  std::atomic<uint64_t> partialBytes_{0};
  // Once an agent has been there, its absence may be a restart.
  std::atomic<Clock::time_point> agentsExpectedUntil_{Clock::time_point()};
  Mutex mutex_;
  std::condition_variable changed_;
  std::vector<Outcome> ended_ GUARDED_BY(mutex_);
  std::string reason_ GUARDED_BY(mutex_);
  WorkerPool pool_;  // last, because its threads use the rest
};

}  // namespace trainfs::tfs
