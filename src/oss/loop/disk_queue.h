// Carries out one worker's file operations on one disk. This class uses the worker's ring and
// thread; ThreadedDiskQueue keeps a hung disk from blocking them. Belongs to the worker's reactor.
#pragma once

#include <fcntl.h>
#include <sys/uio.h>

#include <functional>
#include <span>
#include <string>

#include "oss/loop/reactor.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class DiskQueue {
 public:
  explicit DiskQueue(Reactor& reactor) : reactor_(reactor) {}
  virtual ~DiskQueue() = default;
  DiskQueue(const DiskQueue&) = delete;

  // As Reactor::operate().
  template <typename Prepare>
  Task<int> operate(const Prepare& prepare) {
    io_uring_sqe entry{};
    prepare(&entry);
    return submit(entry);
  }
  // Returns a descriptor with O_CLOEXEC, or -errno. `path` must outlive the task.
  Task<int> openFile(const std::string& path, int flags, mode_t mode = 0) {
    return operate([&](io_uring_sqe* sqe) {
      io_uring_prep_openat(sqe, AT_FDCWD, path.c_str(), flags | O_CLOEXEC, mode);
    });
  }
  // For system calls that a ring does not offer. `function` may run on another thread.
  virtual Task<int> call(std::function<int()> function) { co_return function(); }
  // Waits until the range is in the page cache, without copying it. False: it may not be there, and
  // an ordinary read reports the reason.
  virtual Task<bool> loadIntoCache(int /*fd*/, FileRange /*range*/) { co_return false; }
  // Writes the aligned parts one after the other, past the page cache. They must outlive the task.
  // False: some or all of the data has not been written.
  virtual Task<bool> writeDirectly(std::string /*path*/, uint64_t /*offsetBytes*/,
                                   std::span<const iovec> /*parts*/) {
    co_return false;
  }
  // Writes the file's dirty pages to the disk, together with those of other callers. It makes
  // nothing durable. Returns 0, or an errno that no later flush of the descriptor reports again.
  virtual Task<int> writeBack(int /*fd*/) { co_return 0; }
  // After a read error: false if the whole disk fails, so the data may well be intact.
  virtual Task<bool> isReadable() { co_return true; }

 protected:
  virtual Task<int> submit(io_uring_sqe entry) {
    co_return co_await reactor_.operate([&](io_uring_sqe* sqe) { *sqe = entry; });
  }
  Reactor& reactor() { return reactor_; }

 private:
  Reactor& reactor_;
};

}  // namespace trainfs::oss
