#include "mds/rpc/server.h"

#include <arpa/inet.h>
#include <capnp/rpc-twoparty.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cstdlib>
#include <utility>

#include "mds/net/peer_stream.h"
#include "mds/rpc/mds_rpc.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

constexpr kj::Duration kPublishEvery = 1 * kj::SECONDS;

// IPv4 addresses as such, also on a socket that does both.
Peer peerOf(kj::AsyncIoStream& stream) {
  sockaddr_storage address{};
  kj::uint length = sizeof address;
  stream.getpeername(reinterpret_cast<sockaddr*>(&address), &length);
  char name[INET6_ADDRSTRLEN] = "";
  uint16_t port = 0;
  if (address.ss_family == AF_INET) {
    auto& v4 = reinterpret_cast<sockaddr_in&>(address);
    inet_ntop(AF_INET, &v4.sin_addr, name, sizeof name);
    port = ntohs(v4.sin_port);
  } else if (address.ss_family == AF_INET6) {
    port = ntohs(reinterpret_cast<sockaddr_in6&>(address).sin6_port);
    auto& v6 = reinterpret_cast<sockaddr_in6&>(address).sin6_addr;
    bool mapped = IN6_IS_ADDR_V4MAPPED(&v6);
    if (mapped)
      inet_ntop(AF_INET, v6.s6_addr + 12, name, sizeof name);
    else
      inet_ntop(AF_INET6, &v6, name, sizeof name);
  }
  return {name, port};
}

constexpr kj::Duration kTellRefusalsEvery = 10 * kj::SECONDS;

// A peer whose machine is gone never closes its connection: the kernel finds out. (kj has set
// TCP_NODELAY.)
void keepAlive(kj::AsyncIoStream& stream) {
  auto set = [&](int level, int option, int value) {
    stream.setsockopt(level, option, &value, sizeof value);
  };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 20);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 10);
  set(IPPROTO_TCP, TCP_KEEPCNT, 4);
}

}  // namespace

struct Server::Connection {
  Connection(kj::Own<kj::AsyncIoStream> given, std::shared_ptr<Endpoint> endpoint, kj::Timer& timer,
             PeerStream::Patience patience)
      : peer(peerOf(*given)),
        stream(kj::mv(given)),
        messages(*stream, timer, patience),
        network(messages, capnp::rpc::twoparty::Side::SERVER),
        deposed(endpoint->deposed),
        system(capnp::makeRpcServer(network, makeMdsRpc(std::move(endpoint), peer, served))) {
    // Calls that wait for their answers; a list of open files is the largest.
    system.setFlowLimit(kMessageBytesMax / sizeof(capnp::word));
  }

  // Until the connection is over; an exception says why, if the peer is to blame.
  kj::Promise<void> run() {
    co_await network.onDisconnect().exclusiveJoin(messages.watch(network)).exclusiveJoin(over());
    KJ_IF_MAYBE (failure, messages.failure()) kj::throwFatalException(kj::cp(*failure));
  }

  // Clients and OSTs learn at once that they have to look for another leader.
  kj::Promise<void> over() {
    do co_await deposed.wait();
    while (!*served);
  }

  Peer peer;
  std::shared_ptr<bool> served = std::make_shared<bool>(false);
  kj::Own<kj::AsyncIoStream> stream;
  PeerStream messages;
  capnp::TwoPartyVatNetwork network;
  Condition& deposed;
  capnp::RpcSystem<capnp::rpc::twoparty::VatId> system;
};

Server::Server(const Parts& parts, ServerOptions options)
    : network_(parts.network),
      listener_(parts.listener),
      timer_(parts.network.timer),
      endpoint_(std::make_shared<Endpoint>(parts.network, parts.store, parts.replica, parts.self,
                                           parts.statistics, std::move(options))),
      accepting_(nullptr),
      publishing_(nullptr),
      following_(nullptr),
      tasks_(*this) {
  following_ = followRole().eagerlyEvaluate([](kj::Exception&& e) {
    spdlog::critical("cannot track the Raft role of this server, stopping: {}", words(e));
    std::abort();
  });
  accepting_ = acceptForever().eagerlyEvaluate([](kj::Exception&& e) {
    spdlog::critical("cannot accept connections any more: {}", words(e));
  });
  publishing_ = publishForever().eagerlyEvaluate(nullptr);
}

// Each time it leads again, others may have led meanwhile: what the core before knew is void.
kj::Promise<void> Server::followRole() {
  auto& replica = endpoint_->replica;
  for (;;) {
    while (!replica.serve()) co_await replica.changed();
    endpoint_->core = std::make_shared<Core>(
        Core::Parts{.network = network_,
                    .store = endpoint_->store,
                    .log = replica,
                    .statistics = endpoint_->statistics,
                    .servers = [endpoint = endpoint_.get()] { return endpoint->replicas(); }},
        endpoint_->options);
    endpoint_->membership.noteAddress(endpoint_->identity.self);
    for (auto& [id, caller] : endpoint_->callers) endpoint_->membership.noteAddress(caller.replica);
    while (replica.isServing()) co_await replica.changed();
    spdlog::warn("this replica is no longer the leader");
    auto core = std::exchange(endpoint_->core, nullptr);
    core->stop();
    endpoint_->deposed.notify();
  }
}

// Figures that others read without waiting for this loop.
void Server::publish() {
  auto& figures = endpoint_->statistics;
  figures.connections.set(connections_);
  uint64_t executing = 0, serving = 0, sessions = 0, locks = 0, waits = 0, osts = 0;
  if (auto& core = endpoint_->core; core != nullptr) {
    for (auto& session : core->sessions.all()) executing += session->requestsInFlight;
    for (auto& [index, ost] : core->osts.all()) serving += ost.active;
    sessions = core->sessions.size();
    locks = core->locks.table().locks();
    waits = core->locks.table().waiting();
    osts = core->osts.all().size();
  }
  figures.sessions.set(sessions);
  figures.executing.set(executing);
  figures.locks.set(locks);
  figures.lockWaits.set(waits);
  figures.osts.set(osts);
  figures.ostsServing.set(serving);
}

kj::Promise<void> Server::publishForever() {
  for (;;) {
    publish();
    co_await timer_.afterDelay(kPublishEvery);
  }
}

Server::~Server() noexcept(false) {
  stop();
}

void Server::stop() {
  accepting_ = nullptr;
  publishing_ = nullptr;
  following_ = nullptr;
  endpoint_->stop();
}

kj::Promise<void> Server::acceptForever() {
  for (;;) {
    kj::Own<kj::AsyncIoStream> stream;
    kj::Maybe<kj::Exception> failure;
    try {
      stream = co_await listener_.accept();
    } catch (const kj::Exception& e) {
      failure = kj::cp(e);
    }
    KJ_IF_MAYBE (e, failure) {
      // Out of descriptors, or a peer that was gone again: both pass.
      spdlog::error("cannot accept a connection: {}", words(*e));
      co_await timer_.afterDelay(endpoint_->options.retryDelay);
      continue;
    }
    if (connections_ < endpoint_->options.connectionsMax)
      tasks_.add(serve(kj::mv(stream)));
    else
      noteRefusal(*stream);
  }
}

// One line for as many as come at once.
void Server::noteRefusal(kj::AsyncIoStream& stream) {
  ++refusals_;
  if (timer_.now() < nextRefusalTold_) return;
  spdlog::warn(
      "refused {} connections, most recently from {}: the limit of {} connections is reached (see "
      "--max-connections)",
      refusals_, peerOf(stream).host, connections_);
  nextRefusalTold_ = timer_.now() + kTellRefusalsEvery;
  refusals_ = 0;
}

kj::Promise<void> Server::serve(kj::Own<kj::AsyncIoStream> stream) {
  ++connections_;
  KJ_DEFER(--connections_);
  std::string peer;
  try {
    keepAlive(*stream);
    auto& options = endpoint_->options;
    // Every peer has something to say several times in a term.
    PeerStream::Patience patience{options.greetingMax,
                                  kj::max(options.idleMax, options.clientTerm)};
    Connection connection(kj::mv(stream), endpoint_, timer_, patience);
    peer = connection.peer.host;
    co_await connection.run();
  } catch (const kj::Exception& e) {
    spdlog::warn("closed the connection from {}: {}", peer, words(e));
  }
}

void Server::taskFailed(kj::Exception&& exception) {
  spdlog::warn("a connection failed: {}", words(exception));
}

}  // namespace trainfs::mds
