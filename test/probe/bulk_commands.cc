#include "probe/bulk_commands.h"

#include <kj/debug.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <span>
#include <string>
#include <utility>

#include "auth/handshake.h"
#include "striping/layout_record.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/loan.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::probe {
namespace {

constexpr std::chrono::seconds kSocketTimeout{60};

Json closedByServer() {
  return {{"exception", "the server closed the connection"}};
}

template <typename T>
void appendBytes(std::string& message, const T& value) {
  message.append(reinterpret_cast<const char*>(&value), sizeof value);
}

std::span<const std::byte> spanOf(const std::string& bytes) {
  return {reinterpret_cast<const std::byte*>(bytes.data()), bytes.size()};
}

void copyObjectId(const Json& hex, uint8_t* target) {
  const auto bytes = fromHex(hex.get<std::string>());
  KJ_REQUIRE(bytes.size() == kObjectIdBytes);
  std::memcpy(target, bytes.data(), kObjectIdBytes);
}

Descriptor connectBlocking(const sockaddr* address, socklen_t bytes) {
  Descriptor connection(socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const timeval limit{.tv_sec = kSocketTimeout.count(), .tv_usec = 0};
  KJ_SYSCALL(setsockopt(*connection, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit));
  KJ_SYSCALL(connect(*connection, address, bytes));
  return connection;
}

std::string encodeFrame(const Json& command) {
  const auto payload = fromHex(command.at("payload").get<std::string>());
  std::string tail, checksums;
  size_t used = 0;
  for (const auto& given : command.at("extents")) {
    BulkExtent extent{.offsetBytes = given.at("offset"),
                      .lengthBytes = given.at("length"),
                      .verifier = given.at("grant")};
    copyObjectId(given.at("object"), extent.object);
    appendBytes(tail, extent);
    if (payload.empty()) continue;
    KJ_REQUIRE(blockPieces(extent.offsetBytes, extent.lengthBytes) == 1);
    KJ_REQUIRE(used + extent.lengthBytes <= payload.size());
    appendBytes(checksums, blockSum(payload.data() + used, extent.lengthBytes));
    used += extent.lengthBytes;
  }
  tail += checksums;
  BulkHeader header{.version = command.at("version"),
                    .op = static_cast<BulkOp>(command.at("op").get<uint8_t>()),
                    .requestId = 1,
                    .session = command.at("session"),
                    .epoch = command.at("epoch"),
                    .chain = command.at("chain"),
                    .chainVersion = command.at("chainVersion"),
                    .payloadBytes = static_cast<uint32_t>(payload.size()),
                    .extentCount = static_cast<uint16_t>(command.at("extents").size()),
                    .sumCount = static_cast<uint16_t>(checksums.size() / sizeof(uint64_t)),
                    .lane = command.at("lane"),
                    .ost = command.at("ost")};
  sealHead(header, spanOf(tail));
  // A malformed frame would be refused for the wrong reason.
  const auto wrong = checkHead(header, spanOf(tail));
  KJ_REQUIRE(wrong.empty(), wrong);
  std::string frame;
  appendBytes(frame, header);
  return frame + tail + payload;
}

bool sendAll(int socket, const std::string& message) {
  return std::cmp_equal(send(socket, message.data(), message.size(), MSG_NOSIGNAL), message.size());
}

bool isComplete(ssize_t received, size_t wanted) {
  KJ_REQUIRE(received >= 0 || errno != EAGAIN, "the server did not reply");
  return std::cmp_equal(received, wanted);
}

}  // namespace

Json BulkCommands::operations() {
  Json values = Json::array();
  for (uint32_t value = 0; value <= UINT8_MAX; ++value) {
    const BulkHeader reply{.version = kBulkVersionShared,
                           .op = static_cast<BulkOp>(value),
                           .status = BulkStatus::kRetry,
                           .flags = kBulkReply};
    if (checkHeader(reply).empty()) values.push_back(value);
  }
  return values;
}

Json BulkCommands::locate(const Json& command) {
  const auto layout = striping::decodeLayout(fromHex(command.at("layout").get<std::string>()));
  KJ_REQUIRE(layout.ok(), "malformed layout");
  const ChainId chain = layout->components.at(0).chains.at(0);
  Json place = {{"generation", layout->generation},
                {"chain", chain.value},
                {"name", chainName(chain)},
                {"ost", chain.value}};
  for (const auto& bytes : command.at("rows")) {
    const auto row = decodeChainRow(fromHex(bytes.get<std::string>()));
    if (!row || row->id != chain || row->head() == nullptr) continue;
    place["ost"] = row->head()->ost;
    place["epoch"] = row->epoch;
  }
  return place;
}

Json BulkCommands::connect(const Json& command) {
  const bool isLocal = command.contains("uuid");
  Descriptor socket;
  if (isLocal) {
    const LoanAddress address(command.at("uuid"), command.at("worker"));
    socket = connectBlocking(address.get(), address.bytes);
  } else {
    const auto address = loopbackPortOf(command);
    socket = connectBlocking(address.get(), address.bytes);
  }
  if (auto keyring = keyringOf(command)) {
    const auto service = isLocal ? auth::Service::kLoan : auth::Service::kBulk;
    auth::Handshake handshake(*socket, keyring, {.service = service});
    if (auth::completeBlocking(handshake, *socket, kSocketTimeout) != auth::Handshake::Step::kDone)
      return {{"exception", handshake.error()}};
    KJ_REQUIRE(!handshake.take().encrypted, "bulk encryption must be off");
  }
  sockets_.push_back(std::move(socket));
  return {{"handle", sockets_.size() - 1}};
}

bool BulkCommands::receive(int socket, void* buffer, size_t size) {
  const ssize_t bytes = size == 0 ? 0 : recv(socket, buffer, size, MSG_WAITALL);
  if (bytes > 0) received_.bytes.append(static_cast<const char*>(buffer), bytes);
  return isComplete(bytes, size);
}

Json BulkCommands::exchange(const Json& command) {
  const int socket = *sockets_.at(command.at("handle"));
  BulkHeader reply;
  if (!sendAll(socket, encodeFrame(command)) || !receive(socket, &reply, sizeof reply))
    return closedByServer();
  if (isNotice(reply, kBulkNoticeKeyNeeded)) return {{"exception", "the server needs a key"}};
  const auto wrong = checkHeader(reply);
  KJ_REQUIRE(wrong.empty(), wrong);
  std::string tail(tailBytes(reply), '\0'), payload(reply.payloadBytes, '\0');
  if (!receive(socket, tail.data(), tail.size()) ||
      !receive(socket, payload.data(), payload.size()))
    return closedByServer();
  return {{"status", reply.status},
          {"checksums", reply.sumCount},
          {"payload", toHex(payload.data(), payload.size())}};
}

Json BulkCommands::borrow(const Json& command) {
  const int socket = *sockets_.at(command.at("handle"));
  LoanRequest request{.session = command.at("session"),
                      .epoch = command.at("epoch"),
                      .chainVersion = command.at("chainVersion")};
  copyObjectId(command.at("object"), request.object);
  if (command.contains("chain")) request.chainVersion |= kLoanOfChain;
  std::string message;
  appendBytes(message, request);
  if (command.contains("chain")) appendBytes(message, ChainLoan{.chain = command.at("chain")});
  if (command.contains("grant")) appendBytes(message, command.at("grant").get<uint64_t>());

  LoanReply reply;
  iovec place{&reply, sizeof reply};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
  msghdr header{.msg_iov = &place,
                .msg_iovlen = 1,
                .msg_control = control.data(),
                .msg_controllen = control.size()};
  if (!sendAll(socket, message) || !isComplete(recvmsg(socket, &header, MSG_WAITALL), sizeof reply))
    return closedByServer();
  int number = -1;
  if (const auto* rights = CMSG_FIRSTHDR(&header))
    std::memcpy(&number, CMSG_DATA(rights), sizeof number);
  const Descriptor file(number);
  std::string content(file ? reply.sizeBytes : 0, '\0');
  KJ_REQUIRE(!file || pread(*file, content.data(), content.size(), 0) >= 0);
  received_.bytes += content;
  std::vector<uint64_t> checksums(blockPieces(0, content.size()));
  if (!receive(socket, checksums.data(), checksums.size() * sizeof(uint64_t)))
    return closedByServer();
  return {{"status", reply.status},
          {"descriptor", static_cast<bool>(file)},
          {"payload", toHex(content.data(), content.size())}};
}

}  // namespace trainfs::probe
