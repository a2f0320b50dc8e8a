#include "oss/disk/threaded_disk_queue.h"

#include <fcntl.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "process/disk_monitor.h"
#include "trainfs/base/io_backend.h"

namespace trainfs::oss {

namespace {

// Returns an errno or 0 for each file. Only a call that waits consumes a file's write error.
std::vector<int> writeBackTogether(const std::vector<int>& files) {
  for (const int file : files) (void)sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE);
  std::vector<int> errors;
  errors.reserve(files.size());
  for (const int file : files) {
    const int error = sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE) == 0 ? 0 : errno;
    const bool isUnavailable = error == ENOSYS || error == EPERM;  // under a seccomp filter
    errors.push_back(isUnavailable ? 0 : error);
  }
  return errors;
}

}  // namespace

ThreadedDiskQueue::ThreadedDiskQueue(Reactor& reactor, Ost& ost, bool ownsRing)
    : DiskQueue(reactor), ost_(ost), ownsRing_(ownsRing), hasIoUring_(whyEpollBackend().empty()) {}

Task<int> ThreadedDiskQueue::call(std::function<int()> function) {
  return runIn(writers_, std::move(function));
}

// Unlike readahead(2), this waits for the data, and the kernel reads ahead as for any other read.
Task<bool> ThreadedDiskQueue::loadIntoCache(int fd, FileRange range) {
  const std::function<int()> load = [sink = *nullDevice_, fd, range] {
    auto at = static_cast<off_t>(range.offsetBytes);
    return std::cmp_equal(sendfile(sink, fd, &at, range.lengthBytes), range.lengthBytes) ? 0 : EIO;
  };
  co_return co_await runIn(readers_, load) == 0;
}

// Not on the ring: a direct write there can outlive a killed process, and overtake those of the
// next.
Task<bool> ThreadedDiskQueue::writeDirectly(std::string path, uint64_t offsetBytes,
                                            std::span<const iovec> parts) {
  const std::function<int()> store = [name = path.c_str(), offsetBytes, parts] {
    const Descriptor file(open(name, O_WRONLY | O_DIRECT | O_CLOEXEC));
    if (!file) return EIO;
    size_t wantedBytes = 0;
    for (const iovec& part : parts) wantedBytes += part.iov_len;
    const ssize_t bytes = pwritev(*file, parts.data(), static_cast<int>(parts.size()),
                                  static_cast<off_t>(offsetBytes));
    return std::cmp_equal(bytes, wantedBytes) ? 0 : EIO;
  };
  co_return co_await runIn(writers_, store) == 0;
}

// Unlike syncfs(2), this neither writes nor waits for other files.
Task<int> ThreadedDiskQueue::writeBack(int fd) {
  if (!nextGroup_) nextGroup_ = std::make_shared<WriteBackGroup>(reactor());
  const auto group = nextGroup_;
  const size_t position = group->files.size();
  group->files.push_back(fd);
  if (position == 0) {
    co_await reactor().operate(io_uring_prep_nop);  // lets the callers of this turn join
    co_await groupTurn_.acquire();
    nextGroup_ = nullptr;
    const std::function<int()> write = [shared = group.get()] {
      shared->errors = writeBackTogether(shared->files);
      return 0;
    };
    co_await runIn(flushers_, write);
    groupTurn_.release();
    group->done.set();
  }
  co_await group->done;
  co_return group->errors[position];
}

Task<bool> ThreadedDiskQueue::isReadable() {
  const std::function<int()> test = [this] { return testDiskRead(ost_.directory + "/index"); };
  co_return co_await runIn(readers_, test) == 0;
}

Task<int> ThreadedDiskQueue::submit(io_uring_sqe entry) {
  WorkerPool* pool = poolFor(entry);
  if (pool != nullptr && entry.opcode == IORING_OP_READ)
    if (const auto bytes = readFromPageCache(entry)) co_return *bytes;
  const auto run = [&entry] { return runFileOperation(entry); };
  auto operation = pool != nullptr ? runIn(*pool, run) : DiskQueue::submit(entry);
  const int result = co_await operation;
  if (entry.opcode == IORING_OP_FSYNC) ++ost_.disk.flushes;
  co_return result;
}

// Null: the ring. An io_uring needs no thread to read. It has only four threads for each CPU, so
// writes would queue behind a group of flushes there.
WorkerPool* ThreadedDiskQueue::poolFor(const io_uring_sqe& entry) {
  if (entry.opcode == IORING_OP_FSYNC) return &flushers_;
  if (ownsRing_) return nullptr;
  if (entry.opcode == IORING_OP_READ) return hasIoUring_ ? nullptr : &readers_;
  const bool opens = entry.opcode == IORING_OP_OPENAT && (entry.open_flags & O_CREAT) == 0;
  return opens ? &readers_ : &writers_;
}

Task<int> ThreadedDiskQueue::runIn(WorkerPool& pool, std::function<int()> function) {
  using Finish = ForeignCall<int>::Done;
  Finish finish;
  co_return co_await ForeignCall<int>(reactor(), [&](Finish done) {
    finish = std::move(done);
    // The callback is moved out, because the coroutine that holds it may end during the call.
    pool.post(nullptr, [&]() noexcept { std::exchange(finish, nullptr)(function()); });
  });
}

}  // namespace trainfs::oss
