#include "oss/loop/socket_writer.h"

#include <poll.h>
#include <sys/sendfile.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

// The ring also ends each poll of a socket from which nothing will come any more, at once.
Task<> SocketWriter::waitForRoom() {
  int events = co_await reactor_.poll(socket_, POLLOUT);
  if (events > 0 && (events & POLLOUT)) co_return;
  co_await sleepFor(reactor_, kPause);
}

void SocketWriter::add(std::span<const std::byte> memory) {
  pieces_.push_back({const_cast<std::byte*>(memory.data()), memory.size()});
}

void SocketWriter::advance(std::span<iovec>& pieces, size_t bytes) {
  for (; !pieces.empty() && bytes >= pieces[0].iov_len; pieces = pieces.subspan(1))
    bytes -= pieces[0].iov_len;
  if (bytes > 0)
    pieces[0] = {static_cast<std::byte*>(pieces[0].iov_base) + bytes, pieces[0].iov_len - bytes};
}

Task<bool> SocketWriter::sendAdded(int flags) {
  auto sending = encrypts() ? sendEncrypted(pieces_) : sendAsIs(pieces_, flags);
  bool sent = co_await sending;
  pieces_.clear();
  co_return sent;
}

Task<bool> SocketWriter::sendAsIs(std::span<iovec> left, int flags) {
  // Kernel TLS refuses that flag with EOPNOTSUPP.
  if (!stream_.hasKernelTls()) flags |= MSG_WAITALL;
  waitingSince_ = Instant::clock::now();
  while (!left.empty()) {
    msghdr message{};
    message.msg_iov = left.data();
    message.msg_iovlen = left.size();
    int result = co_await reactor_.operate([&](io_uring_sqe* sqe) {
      io_uring_prep_sendmsg(sqe, socket_, &message, flags | MSG_NOSIGNAL);
    });
    if (result == -EAGAIN) co_await waitForRoom();
    if (result == -EINTR || result == -EAGAIN) continue;
    if (result <= 0) break;
    waitingSince_ = Instant::clock::now();
    stream_.noteSent(result);
    advance(left, result);
  }
  waitingSince_.reset();
  co_return left.empty();
}

// Not by the ring, which hands every splice to another thread.
Task<bool> SocketWriter::send(const CachedRange& cached) {
  if (encrypts()) co_return co_await sendEncrypted(cached);
  if (!co_await sendAdded(MSG_MORE)) co_return false;
  auto at = static_cast<off_t>(cached.range.offsetBytes);
  while (uint64_t left = cached.range.endBytes() - at) {
    ssize_t sent = sendfile(socket_, *cached.file, &at, left);
    if (sent > 0) {
      waitingSince_.reset();
      stream_.noteSent(sent);
    } else if (sent < 0 && errno == EAGAIN) {
      if (!waitingSince_) waitingSince_ = Instant::clock::now();
      co_await waitForRoom();
    } else if (sent == 0 || errno != EINTR) {
      co_return co_await sendZeros(left);  // if the fault is the socket's, that fails, too
    }
  }
  co_return true;
}

Task<bool> SocketWriter::sendZeros(uint64_t bytes) {
  static const std::vector<std::byte> zeros(kBlockBytes);
  for (uint64_t at = 0; at < bytes; at += kBlockBytes)
    add(std::span(zeros).first(std::min(kBlockBytes, bytes - at)));
  return flush();
}

}  // namespace trainfs::oss
