#include "oss/disk/threaded_disk_queue.h"

#include <fcntl.h>

#include <system_error>
#include <utility>

#include "base/io/ring_backend.h"
#include "process/disk_monitor.h"
#include "trainfs/base/io_backend.h"

namespace trainfs::oss {

ThreadedDiskQueue::ThreadedDiskQueue(Reactor& reactor, Ost& ost, bool ownsRing)
    : DiskQueue(reactor), ost_(ost), ownsRing_(ownsRing), hasIoUring_(whyEpollBackend().empty()) {}

Task<int> ThreadedDiskQueue::call(std::function<int()> function) {
  co_return co_await runIn(writers_, DiskThreads::entryFor(function));
}

Task<bool> ThreadedDiskQueue::isReadable() {
  const std::function<int()> test = [this] { return testDiskRead(ost_.directory + "/index"); };
  co_return co_await runIn(readers_, DiskThreads::entryFor(test)) == 0;
}

Task<int> ThreadedDiskQueue::submit(io_uring_sqe entry) {
  Pool* pool = poolFor(entry);
  if (pool != nullptr && entry.opcode == IORING_OP_READ)
    if (const auto bytes = readFromPageCache(entry)) co_return *bytes;
  auto operation = pool != nullptr ? runIn(*pool, entry) : DiskQueue::submit(entry);
  const int result = co_await operation;
  if (entry.opcode == IORING_OP_FSYNC) ++ost_.disk.flushes;
  co_return result;
}

// Null: the ring. An io_uring needs no thread to read.
ThreadedDiskQueue::Pool* ThreadedDiskQueue::poolFor(const io_uring_sqe& entry) {
  if (ownsRing_) return nullptr;
  if (entry.opcode == IORING_OP_READ) return hasIoUring_ ? nullptr : &readers_;
  if (entry.opcode == IORING_OP_FSYNC) return &flushers_;
  const bool opens = entry.opcode == IORING_OP_OPENAT && (entry.open_flags & O_CREAT) == 0;
  return opens ? &readers_ : &writers_;
}

Task<int> ThreadedDiskQueue::runIn(Pool& pool, io_uring_sqe entry) {
  using Finish = ForeignCall<int>::Done;
  try {
    // The callback is moved out, because the coroutine that holds it may end during the call.
    if (!pool)
      pool.emplace([](uint64_t userData, int result) {
        std::exchange(*pointerIn<Finish>(userData), nullptr)(result);
      });
  } catch (const std::system_error&) {
    co_return DiskThreads::run(entry);  // the process may not start another thread
  }
  Finish finish;
  io_uring_sqe_set_data(&entry, &finish);
  co_return co_await ForeignCall<int>(reactor(), [&](Finish done) {
    finish = std::move(done);
    pool->submit(entry);
  });
}

}  // namespace trainfs::oss
