// For the epoll back end of a Ring, and for an OSS with several disks: a bounded pool of threads
// that carries out io_uring entries on files with blocking system calls. Only the ring's thread
// calls it. The queue is bounded by the operations that the ring's user keeps in flight.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "trainfs/base/ring.h"

namespace trainfs {

class DiskThreads {
 public:
  static constexpr size_t kThreadsMax = 32;

  // Called on a thread of the pool with the result that io_uring would report.
  using Finished = std::function<void(uint64_t userData, int result)>;

  // Starts one thread, and more when operations have to wait. Throws std::system_error.
  explicit DiskThreads(Finished finished);
  // Waits for the operations that are running, and drops those that are queued.
  ~DiskThreads();
  DiskThreads(const DiskThreads&) = delete;
  DiskThreads& operator=(const DiskThreads&) = delete;

  void submit(const io_uring_sqe& entry);
  // An entry that calls `function`, which must outlive the operation. It is not valid for a Ring.
  static io_uring_sqe entryFor(const std::function<int()>& function);
  // Carries out an entry on the calling thread.
  static int run(const io_uring_sqe& entry);

  // Returns 0 if it removed the operation from the queue, -EALREADY if the operation is running,
  // and otherwise -ENOENT.
  int cancel(uint64_t userData);

 private:
  void serve();

  const Finished finished_;
  std::vector<std::thread> threads_;

  std::mutex mutex_;  // guards the members below
  std::condition_variable queued_;
  std::deque<io_uring_sqe> queue_;
  std::vector<uint64_t> running_;  // the user data of each
  bool stopping_ = false;
};

}  // namespace trainfs
