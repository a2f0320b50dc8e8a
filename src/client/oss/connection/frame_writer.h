// Encodes the frame that a socket is sending, and tracks how much of it has left. It has no socket.
// One thread at a time.
#pragma once

#include <sys/uio.h>

#include <array>
#include <span>

#include "client/oss/connection/channel_state.h"

namespace trainfs::client {

class FrameWriter {
 public:
  // `grants` is null unless extents must carry them.
  FrameWriter(bool shared, const GrantTable* grants) : shared_(shared), grants_(grants) {}

  // A hello, or the reservation for `write`. Its request number is channel.controlId.
  void startControl(const ChannelState& channel, BulkOp op, uint32_t lane, const Request* write);
  // For each attempt, because the session and the chain's version may have changed since the last.
  // The memory of a write is in use until isDone(). Returns the sum of the extents' grants.
  uint64_t startRequest(const Request& request);

  using Parts = std::array<iovec, 1 + kBulkExtentsMax>;
  std::span<iovec> unsent(Parts& parts);
  void advance(size_t bytes) { sentBytes_ += bytes; }
  bool isDone() const { return sentBytes_ == frameBytes_; }

 private:
  BulkHeader headerFor(const ChannelState& channel, BulkOp op, const Request* request) const;
  void seal(BulkHeader header, std::span<const Slice> payload);

  const bool shared_;
  const GrantTable* const grants_;
  std::span<const Slice> payload_;
  size_t headBytes_ = 0, frameBytes_ = 0, sentBytes_ = 0;
  alignas(8) std::byte head_[kBulkHeadBytesMax];
};

}  // namespace trainfs::client
