// Divides the bytes of one socket into replies, and directs the payload of a read straight into the
// caller's memory. It has no socket. One thread uses it.
#pragma once

#include <sys/uio.h>

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/oss/reply_buffer.h"

namespace trainfs::client {

class ReplyReader {
 public:
  // Where the next bytes go. While reading(), they may fill all of payloadParts().
  std::span<std::byte> space();
  std::span<iovec> payloadParts() { return std::span(parts_).subspan(nextPart_); }
  void filled(size_t bytes);

  enum class Found { kNothing, kHead, kPayload, kMalformed };
  // After kHead, call startPayload() or skipPayload() if the reply has a payload. After kPayload,
  // call finishPayload(). After kMalformed, `wrong` has the reason.
  Found next(std::string& wrong);
  const ReplyHead& reply() const { return reply_; }

  // The reply must have passed matchReply().
  void startPayload(Request& request);
  void skipPayload() { skipBytes_ = reply_.header.payloadBytes; }
  Request& finishPayload() { return *std::exchange(reading_, nullptr); }
  const Request* reading() const { return reading_; }
  bool isPayloadDue() const { return reading_ != nullptr || skipBytes_ > 0; }

 private:
  ReplyBuffer buffer_;
  ReplyHead reply_;
  Request* reading_ = nullptr;
  std::vector<iovec> parts_;
  size_t nextPart_ = 0;
  size_t skipBytes_ = 0;
};

}  // namespace trainfs::client
