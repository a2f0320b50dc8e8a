// A DiskQueue with threads of its own. The kernel threads of an io_uring serve all disks, and
// writes to unrelated files can share a queue there, so one hung disk would stop the others.
// The queues are bounded by the requests that the worker admits.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "base/io/ring_backend.h"
#include "base/worker_pool.h"
#include "oss/loop/disk_queue.h"
#include "oss/store/ost.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::oss {

class ThreadedDiskQueue final : public DiskQueue {
 public:
  // `ownsRing`: the worker has no other disk, so reads and writes need no thread.
  ThreadedDiskQueue(Reactor& reactor, Ost& ost, bool ownsRing);

  Task<int> call(std::function<int()> function) override;
  Task<bool> loadIntoCache(int fd, FileRange range) override;
  Task<bool> writeDirectly(std::string path, uint64_t offsetBytes,
                           std::span<const iovec> parts) override;
  Task<int> writeBack(int fd) override;
  Task<bool> isReadable() override;

 private:
  struct WriteBackGroup {
    explicit WriteBackGroup(Reactor& reactor) : done(reactor) {}
    std::vector<int> files, errors;
    Event done;
  };

  Task<int> submit(io_uring_sqe entry) override;
  WorkerPool* poolFor(const io_uring_sqe& entry);
  Task<int> runIn(WorkerPool& pool, std::function<int()> function);

  Ost& ost_;
  const bool ownsRing_, hasIoUring_;
  const Descriptor nullDevice_{open("/dev/null", O_WRONLY | O_CLOEXEC)};
  std::shared_ptr<WriteBackGroup> nextGroup_;  // has not started yet
  Permits groupTurn_{reactor(), 1};
  // Apart, so that slow flushes do not delay writes, and hung writes do not delay readers.
  WorkerPool readers_{kDiskThreadsMax, kDiskThreadName};
  WorkerPool writers_{kDiskThreadsMax, kDiskThreadName};
  WorkerPool flushers_{kDiskThreadsMax, kDiskThreadName};
};

}  // namespace trainfs::oss
