#include "oss/peer/peer_server.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "oss/loop/socket_writer.h"
#include "oss/loop/stall_timer.h"
#include "oss/peer/peer_reader.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

// One connection: requests in, replies out in the order in which they are done.
class PeerServer::Inbound {
 public:
  Inbound(PeerServer& server, std::shared_ptr<Stream> stream, std::string peer)
      : server_(server),
        stream_(std::move(stream)),
        peer_(std::move(peer)),
        reader_(*stream_),
        writer_(*stream_),
        changed_(server.reactor_) {}

  Task<> run() {
    BulkHeader hello{.version = kBulkVersionShared, .op = BulkOp::kPeerHello, .flags = kBulkReply};
    sealHead(hello, {});
    writer_.add(std::as_bytes(std::span(&hello, 1)));
    if (!co_await writer_.flush()) co_return;
    spawn(send());
    while (!closing_ && co_await receiveRequest())
      while (executing_ + replies_.size() >= kRequestsMax && !closing_) co_await changed_;
    if (!reader_.error().empty() && !closing_)
      spdlog::info("{}, another OSS: connection closed: {}", peer_, reader_.error());
    close();
    while (executing_ > 0 || sending_) co_await changed_;
  }

  void close() {
    closing_ = true;
    shutdown(stream_->socket(), SHUT_RDWR);
    if (waiter_ != nullptr) waiter_->cancel();
    changed_.pulse();
  }

  // The sender takes silence for a failure, so a busy receiver says that it is alive.
  void tick() {
    const bool moved = receivedAtTick_ != reader_.receivedBytes();
    receivedAtTick_ = reader_.receivedBytes();
    quietTicks_ = moved || executing_ > 0 || waiter_ != nullptr ? 0 : quietTicks_ + 1;
    if (quietTicks_ > (inData_ ? kStalledTicksMax : kIdleTicksMax) ||
        sendStall_.tick(writer_.waitingSince()) >= std::chrono::seconds(kStalledTicksMax))
      close();
    else if ((executing_ > 0 || inData_) && replies_.empty())
      enqueue(0, {});
  }

  // Closing a connection during a change would end the chain's epoch. So unless its key has become
  // invalid, the sender is asked to move to a new connection first.
  void review(auth::Keyring& keyring) {
    using enum Stream::Standing;
    if (closing_) return;
    if (draining_ && executing_ == 0 && !inData_ && ++drainedTicks_ > 1) return close();
    const auto [standing, reason] = stream_->review(keyring);
    if (standing == kGood) return;
    if (standing == kRefused) {
      spdlog::info("{}, another OSS: connection closed: {}", peer_, reason);
      return close();
    }
    draining_ |= standing != kOutdated;
    if (std::exchange(askedToLeave_, true)) return;
    spdlog::debug("{}, another OSS: asking for a new connection: {}", peer_, reason);
    enqueue(0, {.error = EAGAIN});
  }

 private:
  static constexpr size_t kRequestsMax = 256;
  static constexpr uint32_t kStalledTicksMax = 10, kIdleTicksMax = 300;

  struct Received {
    PeerHeader header;
    std::vector<uint64_t> words;
    BufferPool::Buffer buffer;
  };
  struct Outgoing {
    std::vector<std::byte> head, data;
  };

  Task<bool> receiveRequest() {
    Received request;
    if (!co_await reader_.receiveHead(request.header, request.words, false)) co_return false;
    const auto ost = std::ranges::find(server_.osts_, request.header.ost, &ServedOst::index);
    const bool served = ost != server_.osts_.end();
    if (const size_t bytes = request.header.dataBytes; bytes > 0) {
      inData_ = true;
      BufferPool::Waiter waiter(server_.poolFor(request.header.hops));
      waiter_ = &waiter;
      const auto share = static_cast<uint32_t>(served ? ost - server_.osts_.begin() : 0);
      if (!closing_) request.buffer = co_await waiter.take(bytes, share);
      waiter_ = nullptr;
      if (!request.buffer || !co_await reader_.receive(request.buffer.memory().first(bytes)))
        co_return false;
      inData_ = false;
      server_.reactor_.ring().spinner().moved(bytes);
    }
    // Another server has taken over this address. The sender finds the right one in a new epoch.
    if (!served) co_return false;
    if (draining_)
      enqueue(request.header.id, {.error = EAGAIN});
    else
      spawn(execute(*ost, std::move(request)));
    co_return true;
  }

  Task<> execute(ServedOst ost, Received received) {
    ++executing_;
    PeerRequest request = decodePeerRequest(received.header);
    request.inClear = !stream_->isEncrypted();
    request.words = received.words;
    request.data = received.buffer.memory().first(received.header.dataBytes);
    auto serving =
        concernsFragments(request.op) ? ost.groups->serve(request) : ost.replicas->serve(request);
    enqueue(received.header.id, co_await serving);
    --executing_;
  }

  void enqueue(uint64_t id, PeerReply reply) {
    auto head = encodePeerReply(id, reply);
    if (!closing_) replies_.push_back({std::move(head), std::move(reply.data)});
    changed_.pulse();
  }

  Task<> send() {
    sending_ = true;
    while (!closing_) {
      if (replies_.empty()) {
        co_await changed_;
        continue;
      }
      const auto batch = std::exchange(replies_, {});
      for (const auto& reply : batch) {
        writer_.add(reply.head);
        if (!reply.data.empty()) writer_.add(reply.data);
      }
      if (!co_await writer_.flush()) close();
      changed_.pulse();
    }
    sending_ = false;
    changed_.pulse();
  }

  PeerServer& server_;
  const std::shared_ptr<Stream> stream_;
  const std::string peer_;
  PeerReader reader_;
  SocketWriter writer_;
  Event changed_;  // pulses
  std::vector<Outgoing> replies_;
  BufferPool::Waiter* waiter_ = nullptr;
  size_t executing_ = 0;
  bool closing_ = false, sending_ = false, inData_ = false;
  bool askedToLeave_ = false;
  bool draining_ = false;  // it executes no more requests
  uint64_t receivedAtTick_ = 0;
  uint32_t quietTicks_ = 0, drainedTicks_ = 0;
  StallTimer sendStall_;
};

PeerServer::PeerServer(Reactor& reactor, uint32_t connectionsMax)
    : reactor_(reactor), connectionsMax_(connectionsMax) {}

PeerServer::~PeerServer() = default;

BufferPool& PeerServer::poolFor(uint8_t hops) {
  auto& pool = pools_.at(hops);
  if (!pool) pool = std::make_unique<BufferPool>(reactor_, static_cast<uint32_t>(osts_.size()));
  return *pool;
}

void PeerServer::accept(std::shared_ptr<Stream> stream, const std::string& peer) {
  if (stopping_) return;
  if (connections_.size() >= connectionsMax_) {
    if (!std::exchange(reportedLimit_, true))
      spdlog::error(
          "{}: refused, because this worker has {} connections from other OSSs; raise "
          "--max-connections or the limit on open files (LimitNOFILE)",
          peer, connections_.size());
    return;
  }
  connections_.push_front(std::make_unique<Inbound>(*this, std::move(stream), peer));
  spawn(run(connections_.begin()));
}

Task<> PeerServer::run(std::list<std::unique_ptr<Inbound>>::iterator connection) {
  co_await (*connection)->run();
  connections_.erase(connection);
}

void PeerServer::tick(auth::Keyring& keyring) {
  for (const auto& connection : connections_) {
    connection->tick();
    connection->review(keyring);
  }
}

void PeerServer::stop() {
  stopping_ = true;
  for (const auto& connection : connections_) connection->close();
}

}  // namespace trainfs::oss
