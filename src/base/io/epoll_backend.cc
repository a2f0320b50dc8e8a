// The back end of a Ring for processes that cannot use io_uring. It interprets the same entries:
// socket operations wait in epoll, and file operations run on a pool of threads.
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <system_error>
#include <unordered_map>
#include <vector>

#include "base/io/ring_backend.h"
#include "base/io/socket_operation.h"
#include "base/worker_pool.h"
#include "trainfs/base/descriptor.h"

namespace trainfs {

namespace {

int checkEpollCall(int result, const char* call) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), call);
  return result;
}

class EpollBackend final : public RingBackend {
 public:
  explicit EpollBackend(uint32_t entries) : entries_(entries) {
    queued_.reserve(entries);
    epoll_event event{.events = EPOLLIN, .data = {.fd = *diskEvent_}};
    checkEpollCall(epoll_ctl(*epoll_, EPOLL_CTL_ADD, *diskEvent_, &event), "epoll_ctl");
  }

  io_uring_sqe* take() override {
    if (queued_.size() == entries_) submitQueued();
    return &queued_.emplace_back();
  }

  void enter(std::chrono::milliseconds timeout) override {
    const Instant deadline = timeout.count() < 0 ? Instant::max() : Clock::now() + timeout;
    submitQueued();
    for (bool waiting = true; waiting;) {
      const bool interrupted = !handleEvents(millisecondsToWait(deadline));
      const Instant now = Clock::now();
      expireTimers(now);
      waiting = completed_.empty() && !interrupted && now < deadline;
    }
  }

  unsigned ready() override { return static_cast<unsigned>(completed_.size()); }

  bool next(Ring::Outcome& outcome) override {
    if (completed_.empty()) return false;
    outcome = completed_.front();
    completed_.pop_front();
    return true;
  }

 private:
  using Clock = std::chrono::steady_clock;
  using Instant = Clock::time_point;
  using Waiters = std::unordered_map<int, std::vector<SocketOperation>>;
  static constexpr size_t kEventsPerWait = 256;
  struct FileOperation {
    io_uring_sqe entry;
    std::atomic<bool> isTaken;  // by a thread of a pool or by cancel(), whichever comes first
    bool isCancelled;
    int result;
  };
  using FileOperations = std::list<FileOperation>;

  void complete(uint64_t userData, int result) {
    completed_.push_back({pointerIn<Completion>(userData), result});
  }

  void submitQueued() {
    for (const io_uring_sqe& entry : queued_)
      if (const auto result = start(entry)) complete(entry.user_data, *result);
    queued_.clear();
  }

  // Returns the result if the operation is already complete.
  std::optional<int> start(const io_uring_sqe& entry) {
    if (entry.flags != 0 || entry.ioprio != 0) return -EINVAL;  // links, multishot and the like
    if (SocketOperation::handles(entry)) return startOnSocket(entry);
    switch (entry.opcode) {
      case IORING_OP_NOP:
        return 0;
      case IORING_OP_TIMEOUT:
        return startTimer(entry);
      case IORING_OP_ASYNC_CANCEL:
        return entry.cancel_flags == 0 ? cancel(entry.addr) : -EINVAL;
      case IORING_OP_READ:
        if (const auto bytes = readFromPageCache(entry)) return bytes;
        break;
      default:
        break;
    }
    startOnFile(entry);
    return std::nullopt;
  }

  void startOnFile(const io_uring_sqe& entry) {
    if (spareOperations_.empty()) spareOperations_.emplace_back();
    const auto operation = spareOperations_.begin();
    fileOperations_.splice(fileOperations_.end(), spareOperations_, operation);
    operation->entry = entry;
    operation->isTaken = operation->isCancelled = false;
    WorkerPool& pool = entry.opcode == IORING_OP_FSYNC ? flushThreads_ : diskThreads_;
    pool.post(nullptr, [this, operation]() noexcept {
      if (!operation->isTaken.exchange(true))
        operation->result = runFileOperation(operation->entry);
      addDiskResult(operation);
    });
  }

  int cancelOnFile(uint64_t userData) {
    for (FileOperation& operation : fileOperations_) {
      if (operation.entry.user_data != userData || operation.isCancelled) continue;
      operation.isCancelled = !operation.isTaken.exchange(true);
      return operation.isCancelled ? 0 : -EALREADY;
    }
    return -ENOENT;
  }

  std::optional<int> startTimer(const io_uring_sqe& entry) {
    if (entry.off != 0 || entry.timeout_flags != 0) return -EINVAL;
    const auto* delay = pointerIn<__kernel_timespec>(entry.addr);
    timers_.emplace(Clock::now() + std::chrono::seconds(delay->tv_sec) +
                        std::chrono::nanoseconds(delay->tv_nsec),
                    entry.user_data);
    return std::nullopt;
  }

  void expireTimers(Instant now) {
    for (; !timers_.empty() && timers_.begin()->first <= now; timers_.erase(timers_.begin()))
      complete(timers_.begin()->second, -ETIME);
  }

  std::optional<int> startOnSocket(const io_uring_sqe& entry) {
    SocketOperation operation(entry);
    if (const auto result = operation.attempt()) return result;
    const auto waiters = waiters_.try_emplace(entry.fd).first;
    waiters->second.push_back(operation);
    watch(waiters);
    return std::nullopt;
  }

  // Asks epoll for the next event that one of these operations needs. Registrations are one-shot
  // and never removed, because the ring's user closes descriptors and reuses their numbers without
  // notice. A leftover registration causes at most one needless attempt.
  void watch(Waiters::iterator waiters) {
    auto& [fd, operations] = *waiters;
    if (!operations.empty()) {
      epoll_event event{.events = EPOLLONESHOT, .data = {.fd = fd}};
      for (const SocketOperation& operation : operations) event.events |= operation.events();
      if (epoll_ctl(*epoll_, EPOLL_CTL_MOD, fd, &event) == 0) return;
      if (errno == ENOENT && epoll_ctl(*epoll_, EPOLL_CTL_ADD, fd, &event) == 0) return;
      const int error = errno;
      for (const SocketOperation& operation : operations)
        complete(operation.userData(), operation.resultAfter(error));
    }
    waiters_.erase(waiters);
  }

  void resume(int fd, uint32_t events) {
    const auto waiters = waiters_.find(fd);
    if (waiters == waiters_.end()) return;
    std::vector<SocketOperation>& operations = waiters->second;
    for (auto operation = operations.begin(); operation != operations.end();) {
      const bool concerned = (events & (operation->events() | EPOLLERR | EPOLLHUP)) != 0;
      if (const auto result = concerned ? operation->attempt() : std::nullopt) {
        complete(operation->userData(), *result);
        operation = operations.erase(operation);
      } else {
        ++operation;
      }
    }
    watch(waiters);
  }

  int cancel(uint64_t userData) {
    for (auto waiters = waiters_.begin(); waiters != waiters_.end(); ++waiters) {
      const auto found = std::ranges::find(waiters->second, userData, &SocketOperation::userData);
      if (found == waiters->second.end()) continue;
      complete(userData, found->resultAfter(ECANCELED));
      waiters->second.erase(found);
      watch(waiters);
      return 0;
    }
    const auto timer =
        std::ranges::find_if(timers_, [&](const auto& each) { return each.second == userData; });
    const int result = timer != timers_.end() ? 0 : cancelOnFile(userData);
    if (timer != timers_.end()) timers_.erase(timer);
    if (result == 0) complete(userData, -ECANCELED);
    return result;
  }

  int millisecondsToWait(Instant deadline) const {
    if (!completed_.empty()) return 0;
    const Instant end = timers_.empty() ? deadline : std::min(deadline, timers_.begin()->first);
    if (end == Instant::max()) return -1;
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(end - Clock::now());
    return static_cast<int>(std::clamp<int64_t>(left.count(), 0, INT_MAX));
  }

  // Returns false if a signal interrupted the wait.
  bool handleEvents(int waitMilliseconds) {
    const int count = epoll_wait(*epoll_, events_.data(), kEventsPerWait, waitMilliseconds);
    if (count < 0 && errno == EINTR) return false;
    checkEpollCall(count, "epoll_wait");
    for (const epoll_event& event : std::span(events_).first(static_cast<size_t>(count))) {
      if (event.data.fd == *diskEvent_)
        collectDiskResults();
      else
        resume(event.data.fd, event.events);
    }
    return true;
  }

  // On a thread of a pool.
  void addDiskResult(FileOperations::iterator operation) {
    bool first = false;
    {
      const std::lock_guard lock(diskMutex_);
      first = diskResults_.empty();
      diskResults_.push_back(operation);
    }
    if (first) eventfd_write(*diskEvent_, 1);
  }

  // Resets the event first, so that a result added afterwards sets it again.
  void collectDiskResults() {
    eventfd_t count = 0;
    eventfd_read(*diskEvent_, &count);
    const std::lock_guard lock(diskMutex_);
    for (const auto operation : diskResults_) {
      if (!operation->isCancelled) complete(operation->entry.user_data, operation->result);
      spareOperations_.splice(spareOperations_.begin(), fileOperations_, operation);
    }
    diskResults_.clear();
  }

  const uint32_t entries_;
  const Descriptor epoll_{checkEpollCall(epoll_create1(EPOLL_CLOEXEC), "epoll_create1")};
  const Descriptor diskEvent_{checkEpollCall(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), "eventfd")};
  std::array<epoll_event, kEventsPerWait> events_{};

  // Each operation in flight is in exactly one of these.
  std::vector<io_uring_sqe> queued_;
  Waiters waiters_;
  std::multimap<Instant, uint64_t> timers_;
  std::deque<Ring::Outcome> completed_;
  FileOperations fileOperations_;

  FileOperations spareOperations_;  // reused, so that an operation needs no allocation
  std::mutex diskMutex_;            // guards diskResults_
  std::vector<FileOperations::iterator> diskResults_;

  // Last, because their threads use the members above. Flushes have their own pool: they can take
  // seconds, and must not occupy the threads that reads and writes need.
  WorkerPool diskThreads_{kDiskThreadsMax, kDiskThreadName};
  WorkerPool flushThreads_{kDiskThreadsMax, kDiskThreadName};
};

}  // namespace

int runFileOperation(const io_uring_sqe& entry) {
  const auto offset = static_cast<off_t>(entry.off);
  switch (entry.opcode) {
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

std::unique_ptr<RingBackend> makeEpollBackend(uint32_t entries) {
  return std::make_unique<EpollBackend>(entries);
}

}  // namespace trainfs
