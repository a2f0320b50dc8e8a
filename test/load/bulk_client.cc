#include "load/bulk_client.h"

#include <spdlog/fmt/fmt.h>

#include <cstring>
#include <span>

#include "trainfs/protocol/object_id.h"

namespace trainfs::load {

namespace {

constexpr auto kBulkRetryDelay = 50 * kj::MILLISECONDS;

uint64_t patternWord(const ObjectExtent& extent, uint64_t offsetBytes) {
  return (extent.object.inode.value * 0x9e3779b97f4a7c15U) + extent.objectOffsetBytes + offsetBytes;
}

}  // namespace

kj::Promise<void> BulkClient::transfer(BulkOp op, ObjectExtent extent) {
  const uint32_t ost = extent.chain.value;
  for (;;) {
    co_await session_.untilOstIs(ost, true);
    const OstAddress& address = session_.realOst(ost);
    const HostPort server{address.host,
                          address.ports[workerOf(extent.object, address.ports.size())]};
    const std::pair<uint16_t, uint32_t> key{server.port, sharesConnections() ? 0 : ost};
    if (!connections_.contains(key)) {
      auto stream = co_await session_.dialer().connectToOss(addressOf(server));
      connections_[key].stream = kj::mv(stream);
    }
    const Frame reply = co_await attempt(connections_[key], op, extent);
    const BulkHeader& header = reply.header;
    if (header.status == BulkStatus::kOk) {
      if (op == BulkOp::kRead) verifyRead(reply, extent);
      co_return;
    }
    if (isNotice(header, kBulkNoticeRefused))
      failJob(fmt::format("the OSS refused a connection: its limit is {}", header.lane));
    if (header.status == BulkStatus::kIoError || header.status == BulkStatus::kBadSum)
      failJob(fmt::format("the OSS failed a request with status {} and errno {}",
                          static_cast<int>(header.status), header.errorCode));
    // The other statuses are temporary. Unless the OSS was only busy, the channel may be closed.
    if (header.status != BulkStatus::kBusy) connections_.erase(key);
    co_await simulation_.timer.afterDelay(kBulkRetryDelay);
  }
}

kj::Promise<BulkClient::Frame> BulkClient::attempt(Connection& connection, BulkOp op,
                                                   ObjectExtent extent) {
  const uint32_t ost = extent.chain.value;
  if (!connection.channels.contains(ost)) {
    Frame hello = makeFrame(BulkOp::kHello, ost);
    hello.header.lane = channelLane(ost, 0);
    Frame reply = co_await exchange(connection, std::move(hello));
    if (reply.header.status != BulkStatus::kOk) co_return kj::mv(reply);
    connection.channels.insert(ost);
  }
  co_return co_await exchange(connection, makeRequest(op, extent));
}

kj::Promise<BulkClient::Frame> BulkClient::exchange(Connection& connection, Frame request) {
  sealHead(request.header, request.tail);
  auto bytes = [](const void* data, size_t size) {
    return kj::arrayPtr(static_cast<const kj::byte*>(data), size);
  };
  const kj::ArrayPtr<const kj::byte> pieces[] = {
      bytes(&request.header, sizeof request.header),
      bytes(request.tail.data(), request.tail.size()),
      bytes(request.payload.begin(), request.payload.size())};
  auto& stream = *connection.stream;
  co_await stream.write(kj::arrayPtr(pieces, 3));

  Frame reply;
  auto require = [](const std::string& wrong) {
    if (!wrong.empty()) failJob("malformed reply from the OSS: " + wrong);
  };
  constexpr size_t kHeaderBytes = sizeof reply.header;
  if (co_await stream.tryRead(&reply.header, kHeaderBytes, kHeaderBytes) != kHeaderBytes)
    failJob("the OSS closed a connection");
  require(checkHeader(reply.header));
  reply.tail.resize(tailBytes(reply.header));
  if (!reply.tail.empty()) co_await stream.read(reply.tail.data(), reply.tail.size());
  require(checkHead(reply.header, reply.tail));
  if (reply.header.status == BulkStatus::kOk && reply.header.requestId != request.header.requestId)
    require("wrong request ID");
  reply.payload = kj::heapArray<std::byte>(reply.header.payloadBytes);
  if (reply.payload.size() != 0) co_await stream.read(reply.payload.begin(), reply.payload.size());
  co_return kj::mv(reply);
}

BulkClient::Frame BulkClient::makeFrame(BulkOp op, uint32_t ost) {
  return {.header = {.version = sharesConnections() ? kBulkVersionShared : kBulkVersion,
                     .op = op,
                     .requestId = ++lastRequestId_,
                     .session = session_.id().value,
                     .epoch = session_.epoch(),
                     .chain = ost,
                     .chainVersion = session_.realOst(ost).chainVersion,
                     .ost = sharesConnections() ? ost : 0}};
}

BulkClient::Frame BulkClient::makeRequest(BulkOp op, const ObjectExtent& extent) {
  Frame frame = makeFrame(op, extent.chain.value);
  BulkExtent wire{.flags = op == BulkOp::kRead ? kExtentMustExist : 0};
  std::memcpy(wire.object, encodeObjectId(extent.object).data(), kObjectIdBytes);
  if (op != BulkOp::kSync) {
    wire.offsetBytes = extent.objectOffsetBytes;
    wire.lengthBytes = extent.lengthBytes;
  }
  std::vector<uint64_t> sums;
  if (op == BulkOp::kWrite) {
    frame.payload = kj::heapArray<std::byte>(extent.lengthBytes);
    for (uint64_t at = 0; at < extent.lengthBytes; at += sizeof(uint64_t)) {
      const uint64_t word = patternWord(extent, at);
      std::memcpy(&frame.payload[at], &word, sizeof word);
    }
    sums.resize(blockPieces(wire.offsetBytes, wire.lengthBytes));
    sumPieces(wire.offsetBytes, {frame.payload.begin(), frame.payload.size()}, sums.data());
  }
  frame.header.extentCount = 1;
  frame.header.sumCount = sums.size();
  frame.header.payloadBytes = frame.payload.size();
  for (auto part : {std::as_bytes(std::span<const BulkExtent>(&wire, 1)),
                    std::as_bytes(std::span<const uint64_t>(sums))})
    frame.tail.insert(frame.tail.end(), part.begin(), part.end());
  return frame;
}

void BulkClient::verifyRead(const Frame& reply, const ObjectExtent& extent) {
  if (reply.header.extentCount != 1 || reply.payload.size() != extent.lengthBytes ||
      reply.header.sumCount != blockPieces(extent.objectOffsetBytes, extent.lengthBytes))
    failJob("read: the OSS returned the wrong number of bytes");
  std::vector<uint64_t> sums(reply.header.sumCount);
  std::memcpy(sums.data(), &reply.tail[sizeof(BulkExtent)], sums.size() * sizeof(uint64_t));
  const std::byte* data = reply.payload.begin();
  if (!verifyPieces(extent.objectOffsetBytes, {data, extent.lengthBytes}, sums.data()))
    failJob("read: checksum mismatch");
  uint64_t differences = 0;
  for (uint64_t at = 0; at < extent.lengthBytes; at += sizeof(uint64_t)) {
    uint64_t word = 0;
    std::memcpy(&word, data + at, sizeof word);
    differences |= word ^ patternWord(extent, at);
  }
  if (differences != 0) failJob("read: the data differs from what was written");
  simulation_.results.bytesVerified += extent.lengthBytes;
}

}  // namespace trainfs::load
