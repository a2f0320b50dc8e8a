#include "oss/data/frame_reader.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>

namespace trainfs::oss {

FrameReader::Step FrameReader::broken(std::string why) {
  error_ = std::move(why);
  state_ = State::kBroken;
  return Step::kBroken;
}

FrameReader::Step FrameReader::next() {
  switch (state_) {
    case State::kHeader:
      return readHeader();
    case State::kTail:
      return readTail();
    case State::kAwaitPayload:
      return Step::kHead;
    case State::kPayload:
      if (!payloadRest_.empty()) return Step::kMore;
      state_ = State::kHeader;
      return Step::kFrame;
    case State::kBroken:
      return Step::kBroken;
  }
  std::abort();
}

FrameReader::Step FrameReader::readHeader() {
  if (available() < sizeof header_) return Step::kMore;
  std::memcpy(&header_, buffer_.data() + begin_, sizeof header_);
  if (auto wrong = checkHeader(header_); !wrong.empty()) return broken(std::move(wrong));
  if (header_.flags & kBulkReply) return broken("received a reply instead of a request");
  begin_ += sizeof header_;
  state_ = State::kTail;
  return readTail();
}

FrameReader::Step FrameReader::readTail() {
  size_t bytes = tailBytes(header_);
  if (available() < bytes) return Step::kMore;
  tail_.resize(bytes / sizeof(uint64_t));
  if (bytes > 0) std::memcpy(tail_.data(), buffer_.data() + begin_, bytes);
  if (auto wrong = checkHead(header_, std::as_bytes(std::span(tail_))); !wrong.empty())
    return broken(std::move(wrong));
  begin_ += bytes;
  state_ = State::kAwaitPayload;
  return Step::kHead;
}

void FrameReader::setPayload(std::span<std::byte> memory) {
  if (state_ != State::kAwaitPayload || memory.size() != header_.payloadBytes) std::abort();
  size_t here = std::min(available(), memory.size());
  if (here > 0) std::memcpy(memory.data(), buffer_.data() + begin_, here);
  begin_ += here;
  payloadRest_ = memory.subspan(here);
  state_ = State::kPayload;
}

void FrameReader::skipPayload(std::span<std::byte> scratch) {
  if (state_ != State::kAwaitPayload || scratch.empty()) std::abort();
  size_t here = std::min<size_t>(available(), header_.payloadBytes);
  begin_ += here;
  skipBytes_ = header_.payloadBytes - here;
  payloadRest_ = scratch.first(std::min(skipBytes_, scratch.size()));
  state_ = State::kPayload;
}

std::span<std::byte> FrameReader::space() {
  if (state_ == State::kPayload) return payloadRest_;
  if (begin_ > 0) {
    std::memmove(buffer_.data(), buffer_.data() + begin_, available());
    end_ -= begin_;
    begin_ = 0;
  }
  bool longHead = state_ == State::kTail && tailBytes(header_) > kSmallBufferBytes;
  bool smallWrite = header_.payloadBytes > 0 && header_.payloadBytes < kBufferBytes;
  size_t bytes = longHead || smallWrite ? kBufferBytes : kSmallBufferBytes;
  if (bytes != buffer_.size()) {
    buffer_.resize(bytes);
    buffer_.shrink_to_fit();
    tail_ = std::vector<uint64_t>();
  }
  return std::span(buffer_).subspan(end_);
}

void FrameReader::received(size_t bytes) {
  if (state_ != State::kPayload) {
    end_ += bytes;
  } else if (skipBytes_ > 0) {
    skipBytes_ -= bytes;
    payloadRest_ = payloadRest_.first(std::min(skipBytes_, payloadRest_.size()));
  } else {
    payloadRest_ = payloadRest_.subspan(bytes);
  }
}

std::span<const BulkExtent> FrameReader::extents() const {
  return {reinterpret_cast<const BulkExtent*>(tail_.data()), header_.extentCount};
}

std::span<const uint64_t> FrameReader::sums() const {
  return std::span(tail_).last(header_.sumCount);
}

}  // namespace trainfs::oss
