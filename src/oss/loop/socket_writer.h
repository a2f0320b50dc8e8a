// Writes to a stream socket: memory in as few messages as can be, ranges of files without a copy.
// With TLS in user space it encrypts both. Belongs to a reactor; one call at a time. False always
// means that the connection is broken.
#pragma once

#include <sys/uio.h>

#include <chrono>
#include <optional>
#include <span>
#include <vector>

#include "oss/loop/cached_range.h"
#include "oss/loop/stream.h"

namespace trainfs::oss {

class SocketWriter {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  // sendfile(2) has no flags: so the socket has O_NONBLOCK, and SIGPIPE is ignored or blocked.
  explicit SocketWriter(Stream& stream)
      : reactor_(stream.reactor()), socket_(stream.socket()), stream_(stream) {}

  // It stays where it is until it is sent.
  void add(std::span<const std::byte> memory);
  size_t added() const { return pieces_.size(); }  // pieces; at most IOV_MAX
  Task<bool> flush() { return sendAdded(0); }
  // After what was added. What the file does not give any more is sent as zeros, so that the stream
  // stays whole.
  Task<bool> send(const CachedRange& cached);

  // For the peer to take something.
  std::optional<Instant> waitingSince() const { return waitingSince_; }

 private:
  static constexpr std::chrono::milliseconds kPause{10};

  static void advance(std::span<iovec>& pieces, size_t bytes);
  Task<bool> sendAdded(int flags);
  Task<bool> sendAsIs(std::span<iovec> left, int flags);
  Task<bool> sendBatch(std::span<iovec>& left);
  Task<bool> sendEncrypted(std::span<iovec> left);
  Task<bool> sendEncrypted(const CachedRange& cached);
  bool encrypts() const { return stream_.tls() != nullptr; }
  Task<bool> sendZeros(uint64_t bytes);
  Task<> waitForRoom();

  Reactor& reactor_;
  const int socket_;
  Stream& stream_;
  std::vector<iovec> pieces_;
  std::optional<Instant> waitingSince_;
};

}  // namespace trainfs::oss
