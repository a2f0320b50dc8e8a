#include "client/oss/connection/frame_writer.h"

#include <algorithm>
#include <cstring>

#include "trainfs/protocol/object_id.h"

namespace trainfs::client {

BulkHeader FrameWriter::headerFor(const ChannelState& channel, BulkOp op,
                                  const Request* request) const {
  const bool replicated = request != nullptr && request->replica.route != nullptr;
  return {.version = shared_ ? kBulkVersionShared : kBulkVersion,
          .op = op,
          .session = channel.session.id.value,
          .epoch = channel.session.epoch,
          .chain = replicated ? request->chain.value : channel.key.ost,
          .chainVersion = replicated ? request->replica.epoch
                                     : channel.chainVersion.load(std::memory_order_relaxed),
          .ost = shared_ ? channel.key.ost : 0};
}

// The extents and checksums are in place already.
void FrameWriter::seal(BulkHeader header, std::span<const Slice> payload) {
  sealHead(header, {head_ + sizeof header, tailBytes(header)});
  std::memcpy(head_, &header, sizeof header);
  payload_ = payload;
  headBytes_ = sizeof header + tailBytes(header);
  frameBytes_ = headBytes_ + header.payloadBytes;
  sentBytes_ = 0;
}

void FrameWriter::startControl(const ChannelState& channel, BulkOp op, uint32_t lane,
                               const Request* write) {
  BulkHeader header = headerFor(channel, op, write);
  header.requestId = channel.controlId;
  header.lane = lane;
  seal(header, {});
}

uint64_t FrameWriter::startRequest(const Request& request) {
  const bool isWrite = request.op == BulkOp::kWrite;
  BulkHeader header = headerFor(*request.channel, request.op, &request);
  header.requestId = request.id;
  if (request.op == BulkOp::kStat && request.operation->evicts) header.lane = kStatEvicts;
  header.payloadBytes = isWrite ? request.payloadBytes : 0;
  header.extentCount = static_cast<uint16_t>(request.slices.size());
  header.sumCount = static_cast<uint16_t>(request.sums.size());
  std::byte* end = head_ + sizeof header;
  uint64_t grantsSum = 0;
  for (const Slice& slice : request.slices) {
    BulkExtent extent;
    auto id = encodeObjectId(slice.object);
    std::memcpy(extent.object, id.data(), id.size());
    extent.offsetBytes = slice.offsetBytes;
    extent.lengthBytes = slice.lengthBytes;
    extent.flags = slice.flags;
    if (grants_ != nullptr) extent.verifier = grants_->find(slice.object, request.accessFor(slice));
    grantsSum += extent.verifier;
    std::memcpy(end, &extent, sizeof extent);
    end += sizeof extent;
  }
  if (!request.sums.empty())
    std::memcpy(end, request.sums.data(), request.sums.size() * sizeof(uint64_t));
  seal(header, isWrite ? std::span(request.slices) : std::span<const Slice>());
  return grantsSum;
}

std::span<iovec> FrameWriter::unsent(Parts& parts) {
  size_t count = 0;
  size_t skip = sentBytes_;
  auto add = [&](std::byte* data, size_t bytes) {
    size_t skipped = std::min(skip, bytes);
    skip -= skipped;
    if (bytes > skipped) parts[count++] = {data + skipped, bytes - skipped};
  };
  add(head_, headBytes_);
  for (const Slice& slice : payload_) add(slice.data, slice.lengthBytes);
  return {parts.data(), count};
}

}  // namespace trainfs::client
