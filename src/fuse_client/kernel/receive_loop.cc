#include "fuse_client/kernel/receive_loop.h"

#define FUSE_USE_VERSION 318
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <kj/debug.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include <cstring>
#include <utility>

namespace trainfs::client {

namespace {

// The buffer of the request that this thread is handling.
thread_local BufferPool::Buffer current;
thread_local uint64_t currentNumber = 0;
thread_local Recorded<RequestRecord> spareRecord;

constexpr int kLongRequestBytes = 256 * 1024;
constexpr size_t kWriteHeaderBytes = sizeof(fuse_in_header) + sizeof(fuse_write_in);

// What a request brings or asks for.
size_t dataBytesOf(const fuse_buf& request) {
  auto* header = static_cast<const fuse_in_header*>(request.mem);
  if (header->opcode != FUSE_READ) return header->len;
  return reinterpret_cast<const fuse_read_in*>(header + 1)->size;
}

}  // namespace

BufferPool::Buffer ReceiveLoop::keep() {
  KJ_REQUIRE(current != nullptr,
             "the buffer of this write was not received on this thread, or was already taken");
  return std::move(current);
}

void ReceiveLoop::runHandler(uint64_t request, BufferPool::Buffer buffer,
                             const std::function<void()>& handler) {
  currentNumber = request;
  current = std::move(buffer);
  handler();
  current.reset();
}

uint64_t ReceiveLoop::currentRequest() {
  return currentNumber;
}

ReceiveLoop::ReceiveLoop(fuse_session* session, BufferPool& buffers, WriteBuffers& writeBuffers,
                         RequestJournal& journal, uint32_t threads, uint32_t spinMicroseconds,
                         std::vector<RequestRecord> repeated, std::function<void()> interrupted,
                         std::function<void()> ended)
    : session_(session),
      buffers_(buffers),
      writeBuffers_(writeBuffers),
      journal_(journal),
      interrupted_(std::move(interrupted)),
      ended_(std::move(ended)),
      epoll_(epoll_create1(EPOLL_CLOEXEC)),
      stop_(eventfd(0, EFD_CLOEXEC)),
      spinner_(spinMicroseconds) {
  int device = fuse_session_fd(session_);
  epoll_event all{.events = EPOLLIN}, one{.events = EPOLLIN | EPOLLONESHOT};
  KJ_SYSCALL(fcntl(device, F_SETFL, O_NONBLOCK));
  KJ_SYSCALL(epoll_ctl(*epoll_, EPOLL_CTL_ADD, *stop_, &all));
  KJ_SYSCALL(epoll_ctl(*epoll_, EPOLL_CTL_ADD, device, &one));
  for (uint32_t i = 0; i < threads; ++i)
    threads_.emplace_back([this, mine = std::exchange(repeated, {})] { run(mine); });
}

ReceiveLoop::~ReceiveLoop() {
  fuse_session_exit(session_);
  eventfd_write(*stop_, 1);
  for (auto& thread : threads_) thread.join();
}

void ReceiveLoop::run(const std::vector<RequestRecord>& repeated) {
  pthread_setname_np(pthread_self(), "fuse");
  for (const auto& request : repeated) {
    if (!current) current = buffers_.take();
    std::memcpy(current.get(), request.bytes.data(), request.bytes.size());
    fuse_buf buffer{.size = headerOf(request).len, .mem = current.get()};
    gate_.enter();
    process(buffer);
  }
  size_t dataBytes = 0;  // of the last request
  bool wasLong = false;
  while (!fuse_session_exited(session_)) {
    if (!current) current = writeBuffers_.takeForReceiving(kWriteHeaderBytes);
    if (!current) current = buffers_.take();
    fuse_buf buffer{.mem = current.get(), .mem_size = kWriteHeaderBytes + WriteBuffers::kBytes};
    int received = receiveSpinning(buffer, dataBytes);
    if (received == -EAGAIN) received = receiveWhenWoken(buffer, wasLong);
    if (received == -EINTR || received == -EAGAIN) continue;
    if (received <= 0) {
      if (received < 0) spdlog::error("/dev/fuse: {}", strerror(-received));
      break;
    }
    dataBytes = dataBytesOf(buffer);
    wasLong = received > kLongRequestBytes;
    process(buffer);
  }
  current.reset();
  spareRecord = {};
  fuse_session_exit(session_);
  if (!told_.exchange(true)) ended_();
}

// ENOENT: the request was interrupted while it was being read. ENODEV: the connection has ended.
int ReceiveLoop::receive(fuse_buf& into) {
  gate_.enter();
  const ssize_t bytes = journal_.receive(
      fuse_session_fd(session_), {static_cast<std::byte*>(into.mem), into.mem_size}, spareRecord);
  if (bytes > 0) {
    into.size = static_cast<size_t>(bytes);
    return static_cast<int>(bytes);
  }
  const int error = errno;
  gate_.leave();
  if (bytes == 0 || error == ENODEV || fuse_session_exited(session_)) return 0;
  return error == ENOENT ? -EAGAIN : -error;
}

// A path walk sends one short request after another. Unless other callers are queued, the spinning
// thread answers these without enabling wake-ups in between, which saves two system calls each.
bool ReceiveLoop::isPartOfLonePathWalk(const fuse_buf& request, bool queueWasEmpty) {
  auto* header = static_cast<const fuse_in_header*>(request.mem);
  const bool sameCaller =
      std::exchange(lastCaller_, header->pid) == header->pid && header->pid != 0;
  return header->opcode == FUSE_LOOKUP && (queueWasEmpty || sameCaller);
}

int ReceiveLoop::receiveSpinning(fuse_buf& into, size_t lastDataBytes) {
  int received = -EAGAIN;
  std::unique_lock lock(spinning_, std::try_to_lock);
  if (!lock) return received;
  spinner_.moved(lastDataBytes);
  if (!spinner_.begins()) return received;
  setWaking(false);
  do {
    int attempts = 0;
    spinner_.until([&] {
      ++attempts;
      return (received = receive(into)) != -EAGAIN;
    });
    if (received <= 0 || !isPartOfLonePathWalk(into, attempts > 1)) break;
    process(into);
    received = -EAGAIN;
  } while (spinner_.begins() && !fuse_session_exited(session_));
  setWaking(true);
  return received;
}

// Who lets the next one be woken before he has taken his request wakes him for nothing. That pays
// where receiving is a long copy, of which several are to run at once.
int ReceiveLoop::receiveWhenWoken(fuse_buf& into, bool mayBeLong) {
  epoll_event event;
  if (epoll_wait(*epoll_, &event, 1, -1) < 0) return -errno;
  if (mayBeLong) setWaking(true);
  int received = receive(into);
  if (!mayBeLong) setWaking(true);
  return received;
}

void ReceiveLoop::setWaking(bool waking) {
  epoll_event event{.events = waking ? EPOLLIN | EPOLLONESHOT : EPOLLONESHOT};
  KJ_SYSCALL(epoll_ctl(*epoll_, EPOLL_CTL_MOD, fuse_session_fd(session_), &event));
}

// libfuse does not find the request of the ring that an interruption is about, and would keep the
// interruption for ever. None needs an answer.
void ReceiveLoop::process(fuse_buf& received) {
  auto* header = static_cast<const fuse_in_header*>(received.mem);
  currentNumber = header->unique;
  if (header->opcode == FUSE_INTERRUPT)
    interrupted_();
  else
    fuse_session_process_buf(session_, &received);
  gate_.leave();
}

}  // namespace trainfs::client
