#include "client/oss/connection/reply_reader.h"

#include <algorithm>

namespace trainfs::client {

std::span<std::byte> ReplyReader::space() {
  if (reading_ == nullptr) return buffer_.space();
  return {static_cast<std::byte*>(parts_[nextPart_].iov_base), parts_[nextPart_].iov_len};
}

void ReplyReader::filled(size_t bytes) {
  if (reading_ == nullptr) return buffer_.filled(bytes);
  while (bytes > 0) {
    iovec& part = parts_[nextPart_];
    const size_t taken = std::min(bytes, part.iov_len);
    part.iov_base = static_cast<std::byte*>(part.iov_base) + taken;
    part.iov_len -= taken;
    bytes -= taken;
    if (part.iov_len == 0) ++nextPart_;
  }
}

ReplyReader::Found ReplyReader::next(std::string& wrong) {
  if (skipBytes_ > 0) {
    skipBytes_ -= buffer_.skip(skipBytes_);
    if (skipBytes_ > 0) return Found::kNothing;
  }
  if (reading_ != nullptr) {
    // The start of the payload may have arrived in the buffer, together with the head.
    while (nextPart_ < parts_.size()) {
      const size_t taken = buffer_.take(space());
      if (taken == 0) return Found::kNothing;
      filled(taken);
    }
    return Found::kPayload;
  }
  const auto parsed = buffer_.parse(reply_, wrong);
  if (parsed == ReplyBuffer::Parsed::kIncomplete) return Found::kNothing;
  return parsed == ReplyBuffer::Parsed::kHead ? Found::kHead : Found::kMalformed;
}

void ReplyReader::startPayload(Request& request) {
  reading_ = &request;
  parts_.clear();
  nextPart_ = 0;
  for (size_t i = 0; i < request.slices.size(); ++i) {
    const uint32_t bytes = reply_.extents[i].lengthBytes;
    if (bytes > 0) parts_.push_back({request.slices[i].data, bytes});
  }
}

}  // namespace trainfs::client
