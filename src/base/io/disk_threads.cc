#include "base/io/disk_threads.h"

#include <fcntl.h>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "base/io/ring_backend.h"

namespace trainfs {

io_uring_sqe DiskThreads::entryFor(const std::function<int()>& function) {
  io_uring_sqe entry{};
  io_uring_prep_rw(IORING_OP_NOP, &entry, -1, &function, 0, 0);
  return entry;
}

int DiskThreads::run(const io_uring_sqe& entry) {
  const auto offset = static_cast<off_t>(entry.off);
  switch (entry.opcode) {
    case IORING_OP_NOP:
      return (*pointerIn<const std::function<int()>>(entry.addr))();
    case IORING_OP_READ:
      return resultOrErrno(pread(entry.fd, pointerIn<void>(entry.addr), entry.len, offset));
    case IORING_OP_WRITE:
      return resultOrErrno(pwrite(entry.fd, pointerIn<void>(entry.addr), entry.len, offset));
    case IORING_OP_FALLOCATE:  // The entry has the mode in `len` and the length in `addr`.
      return resultOrErrno(
          fallocate(entry.fd, static_cast<int>(entry.len), offset, static_cast<off_t>(entry.addr)));
    case IORING_OP_FSYNC:
      return resultOrErrno((entry.fsync_flags & IORING_FSYNC_DATASYNC) != 0 ? fdatasync(entry.fd)
                                                                            : fsync(entry.fd));
    case IORING_OP_OPENAT:
      return resultOrErrno(openat(entry.fd, pointerIn<char>(entry.addr),
                                  static_cast<int>(entry.open_flags), entry.len));
    case IORING_OP_UNLINKAT:
      return resultOrErrno(
          unlinkat(entry.fd, pointerIn<char>(entry.addr), static_cast<int>(entry.unlink_flags)));
    default:
      return -EINVAL;
  }
}

DiskThreads::DiskThreads(Finished finished) : finished_(std::move(finished)) {
  threads_.emplace_back([this] { serve(); });
}

DiskThreads::~DiskThreads() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  queued_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

void DiskThreads::submit(const io_uring_sqe& entry) {
  size_t threadsWanted = 0;
  {
    const std::lock_guard lock(mutex_);
    queue_.push_back(entry);
    threadsWanted = std::min(queue_.size() + running_.size(), kThreadsMax);
  }
  queued_.notify_one();
  if (threads_.size() >= threadsWanted) return;
  try {
    threads_.emplace_back([this] { serve(); });
  } catch (const std::system_error& error) {
    // For example, a container limits its tasks. The existing threads do the work.
    spdlog::debug("cannot start another thread for disk I/O: {}", error.what());
  }
}

int DiskThreads::cancel(uint64_t userData) {
  const std::lock_guard lock(mutex_);
  const auto queued = std::ranges::find(queue_, userData, &io_uring_sqe::user_data);
  if (queued != queue_.end()) {
    queue_.erase(queued);
    return 0;
  }
  return std::ranges::find(running_, userData) != running_.end() ? -EALREADY : -ENOENT;
}

void DiskThreads::serve() {
  pthread_setname_np(pthread_self(), "trainfs-disk");
  std::unique_lock lock(mutex_);
  for (;;) {
    queued_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
    if (stopping_) return;
    const io_uring_sqe entry = queue_.front();
    const uint64_t userData = entry.user_data;
    queue_.pop_front();
    running_.push_back(userData);
    lock.unlock();
    const int result = run(entry);
    lock.lock();
    running_.erase(std::ranges::find(running_, userData));
    lock.unlock();
    finished_(userData, result);
    lock.lock();
  }
}

}  // namespace trainfs
