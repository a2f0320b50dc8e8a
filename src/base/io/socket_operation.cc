#include "base/io/socket_operation.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <span>
#include <vector>

#include "base/io/ring_backend.h"

namespace trainfs {

namespace {

// Which of `events` the descriptor has now. Errors and hang-ups are always reported.
uint32_t pendingEvents(int fd, uint32_t events) {
  pollfd entry{.fd = fd, .events = static_cast<int16_t>(events), .revents = 0};
  return poll(&entry, 1, 0) > 0 ? static_cast<uint16_t>(entry.revents) : 0;
}

// accept(2) and connect(2) have no flag like MSG_DONTWAIT. Returns the result or -errno.
template <typename Call>
int callWithoutBlocking(int fd, Call call) {
  const int flags = fcntl(fd, F_GETFL);
  if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) != 0) return -errno;
  const int result = resultOrErrno(call());
  fcntl(fd, F_SETFL, flags);
  return result;
}

std::vector<iovec> partsAfter(std::span<const iovec> parts, size_t skipBytes) {
  std::vector<iovec> rest;
  for (const iovec& part : parts) {
    const size_t skipped = std::min(skipBytes, part.iov_len);
    skipBytes -= skipped;
    if (skipped < part.iov_len)
      rest.push_back({static_cast<std::byte*>(part.iov_base) + skipped, part.iov_len - skipped});
  }
  return rest;
}

}  // namespace

bool SocketOperation::handles(const io_uring_sqe& entry) {
  switch (entry.opcode) {
    case IORING_OP_POLL_ADD:
    case IORING_OP_ACCEPT:
    case IORING_OP_CONNECT:
    case IORING_OP_RECV:
    case IORING_OP_RECVMSG:
    case IORING_OP_SEND:
    case IORING_OP_SENDMSG:
      return true;
    case IORING_OP_READ:
      return entry.off == kRingNoOffset;
    default:
      return false;
  }
}

bool SocketOperation::sends() const {
  return entry_.opcode == IORING_OP_SEND || entry_.opcode == IORING_OP_SENDMSG;
}

uint32_t SocketOperation::events() const {
  // io_uring adds POLLRDHUP to every poll.
  if (entry_.opcode == IORING_OP_POLL_ADD) return entry_.poll_events | POLLRDHUP;
  return sends() || entry_.opcode == IORING_OP_CONNECT ? POLLOUT : POLLIN;
}

int SocketOperation::resultAfter(int error) const {
  return doneBytes_ > 0 ? static_cast<int>(doneBytes_) : -error;
}

std::optional<int> SocketOperation::attempt() {
  if (entry_.fd < 0) return -EBADF;  // poll(2) would ignore it
  switch (entry_.opcode) {
    case IORING_OP_POLL_ADD: {
      const uint32_t pending = pendingEvents(entry_.fd, events());
      if (pending == 0) return std::nullopt;
      return (pending & POLLNVAL) != 0 ? -EBADF : static_cast<int>(pending);
    }
    case IORING_OP_ACCEPT:
      return attemptAccept();
    case IORING_OP_CONNECT:
      return attemptConnect();
    case IORING_OP_READ:
      return attemptRead();
    default:
      return attemptTransfer();
  }
}

std::optional<int> SocketOperation::attemptAccept() const {
  const int result = callWithoutBlocking(entry_.fd, [this] {
    return accept4(entry_.fd, pointerIn<sockaddr>(entry_.addr), pointerIn<socklen_t>(entry_.addr2),
                   static_cast<int>(entry_.accept_flags));
  });
  if (result != -EAGAIN) return result;
  // After shutdown(2), only a blocking accept on a Unix socket fails with EINVAL.
  if (pendingEvents(entry_.fd, POLLRDHUP) != 0) return -EINVAL;
  return std::nullopt;
}

std::optional<int> SocketOperation::attemptConnect() {
  if (!connecting_) {
    const int result = callWithoutBlocking(entry_.fd, [this] {
      return connect(entry_.fd, pointerIn<sockaddr>(entry_.addr),
                     static_cast<socklen_t>(entry_.off));
    });
    if (result != -EINPROGRESS) return result;
    connecting_ = true;
  }
  if (pendingEvents(entry_.fd, POLLOUT) == 0) return std::nullopt;
  int error = 0;
  socklen_t bytes = sizeof error;
  return getsockopt(entry_.fd, SOL_SOCKET, SO_ERROR, &error, &bytes) == 0 ? -error : -errno;
}

// The ring is the only reader, so a read after a successful poll does not block.
std::optional<int> SocketOperation::attemptRead() const {
  if (pendingEvents(entry_.fd, POLLIN) == 0) return std::nullopt;
  return resultOrErrno(read(entry_.fd, pointerIn<void>(entry_.addr), entry_.len));
}

std::optional<int> SocketOperation::attemptTransfer() {
  size_t totalBytes = 0;
  const int result = resultOrErrno(transferRest(totalBytes));
  if (result == -EAGAIN || result == -EINTR) return std::nullopt;
  if (result < 0) return resultAfter(-result);
  doneBytes_ += static_cast<size_t>(result);
  const bool wantsAll = (entry_.msg_flags & MSG_WAITALL) != 0;
  if (wantsAll && result > 0 && doneBytes_ < totalBytes) return std::nullopt;
  return static_cast<int>(doneBytes_);
}

// One system call for the bytes after doneBytes_. Sets `totalBytes` to the size of the operation.
ssize_t SocketOperation::transferRest(size_t& totalBytes) const {
  const int flags =
      (static_cast<int>(entry_.msg_flags) & ~MSG_WAITALL) | MSG_DONTWAIT | MSG_NOSIGNAL;
  if (entry_.opcode == IORING_OP_SEND || entry_.opcode == IORING_OP_RECV) {
    totalBytes = entry_.len;
    std::byte* data = pointerIn<std::byte>(entry_.addr) + doneBytes_;
    return sends() ? send(entry_.fd, data, totalBytes - doneBytes_, flags)
                   : recv(entry_.fd, data, totalBytes - doneBytes_, flags);
  }
  auto* message = pointerIn<msghdr>(entry_.addr);
  const std::span<const iovec> parts(message->msg_iov, message->msg_iovlen);
  for (const iovec& part : parts) totalBytes += part.iov_len;
  if (doneBytes_ == 0)
    return sends() ? sendmsg(entry_.fd, message, flags) : recvmsg(entry_.fd, message, flags);
  std::vector<iovec> restParts = partsAfter(parts, doneBytes_);
  msghdr rest{};  // The control data went with the first byte.
  rest.msg_iov = restParts.data();
  rest.msg_iovlen = restParts.size();
  return sends() ? sendmsg(entry_.fd, &rest, flags) : recvmsg(entry_.fd, &rest, flags);
}

}  // namespace trainfs
