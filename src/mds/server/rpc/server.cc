#include "mds/server/rpc/server.h"

#include <arpa/inet.h>
#include <capnp/rpc-twoparty.h>
#include <capnp/rpc.capnp.h>
#include <capnp/serialize.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <cstdlib>
#include <utility>

#include "auth/rpc_stream.h"
#include "mds/maintenance/buckets/bucket_service.h"
#include "mds/maintenance/trash/trash_space.h"
#include "mds/replica/log/generation.h"
#include "mds/replica/net/peer_stream.h"
#include "mds/server/admission/peer_rules.h"
#include "mds/server/admission/review_pace.h"
#include "mds/server/keys/keyring_sync.h"
#include "mds/server/rpc/mds_rpc.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

constexpr kj::Duration kPublishEvery = 1 * kj::SECONDS, kEnforceEvery = 250 * kj::MILLISECONDS;
constexpr uint32_t kAcceptsPerYield = 32;
constexpr kj::Duration kLogAcceptFailureEvery = 10 * kj::SECONDS;
// A full server closes a connection that has had no session or lease for this long, to make room.
constexpr kj::Duration kNewcomerGrace = 2 * kj::SECONDS;

// Every Cap'n Proto peer shows the reason of an Abort message as the error of its calls.
std::string abortMessage(capnp::rpc::Exception::Type type, const std::string& reason) {
  capnp::MallocMessageBuilder message(64);
  auto abort = message.initRoot<capnp::rpc::Message>().initAbort();
  abort.setType(type);
  abort.setReason(reason.c_str());
  auto flat = capnp::messageToFlatArray(message);
  return {flat.asChars().begin(), flat.asChars().size()};
}

// The message fits into the empty socket buffer, so the write is complete when it returns.
void sendRefusal(kj::AsyncIoStream& stream, const std::string& reason) {
  const auto message = abortMessage(capnp::rpc::Exception::Type::OVERLOADED, reason);
  auto written = stream.write(message.data(), message.size());
}

Descriptor openSpareDescriptor() {
  return Descriptor(eventfd(0, EFD_CLOEXEC));
}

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

// Their clients may have cached what was lost with the majority, so they must not resume.
void evictEarlierGenerations(Core& core, uint64_t generation) {
  if (generation == 0) return;
  for (auto& session : core.clients.sessions.all())
    if (session->id.value < firstSessionOf(core.leader.mdtIndex, generation).value)
      core.service.evict(session, "the MDT was recovered with --force-new-cluster");
}

}  // namespace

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

std::string keyNeededMessage() {
  return abortMessage(capnp::rpc::Exception::Type::FAILED,
                      fmt::format("{}the file system requires a key; install one in "
                                  "/etc/trainfs, or name it with --key or -o key=; see tfs-key(1)",
                                  auth::kAccessDenied));
}

struct Server::Connection {
  Connection(kj::Own<kj::AsyncIoStream> given, const Peer& peer, Server& server,
             PeerStream::Patience patience, std::shared_ptr<SessionTie> sessionTie)
      : tie(std::move(sessionTie)),
        stream(kj::mv(given)),
        messages(*stream, server.timer_, server.scheduler_, patience),
        network(messages, capnp::rpc::twoparty::Side::SERVER),
        deposed(server.endpoint_->deposed),
        system(capnp::makeRpcServer(
            network, makeMdsRpc(server.endpoint_, peer, served, tie, messages.oneWayHandler()))) {
    // Calls that wait for their answers; a list of open files is the largest.
    system.setFlowLimit(kMessageBytesMax / sizeof(capnp::word));
  }

  // Until the connection is over; an exception says why, if the peer is to blame.
  kj::Promise<void> run() {
    auto watched = messages.watch(network, [this] { return tie->mayBeSilent(); });
    co_await network.onDisconnect().exclusiveJoin(kj::mv(watched)).exclusiveJoin(over());
    if (tie->expects(messages.ending())) co_return;
    KJ_IF_MAYBE (failure, messages.failure()) kj::throwFatalException(kj::cp(*failure));
  }

  // Clients and OSTs learn at once that they have to look for another leader.
  kj::Promise<void> over() {
    do co_await deposed.wait();
    while (!*served);
  }

  std::shared_ptr<bool> served = std::make_shared<bool>(false);
  std::shared_ptr<SessionTie> tie;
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
                                           parts.statistics, options)),
      scheduler_(parts.network.yield),
      entrance_(network_, endpoint_->options, parts.statistics, endpoint_->refusedKeys,
                keyNeededMessage(),
                [this](kj::Own<kj::AsyncIoStream> stream, Peer peer, kj::Promise<void> barred) {
                  admit(kj::mv(stream), std::move(peer), kj::mv(barred));
                }),
      accepting_(nullptr),
      publishing_(nullptr),
      following_(nullptr),
      enforcing_(nullptr),
      tasks_(*this) {
  if (options.keyring)
    enforcing_ = enforcePolicyForever().eagerlyEvaluate([this](kj::Exception&& e) {
      if (endpoint_->replica.isDamaged()) return;
      spdlog::critical("cannot enforce the authentication policy, stopping: {}", words(e));
      std::abort();
    });
  following_ = followRole().eagerlyEvaluate([this](kj::Exception&& e) {
    if (endpoint_->replica.isDamaged()) return;
    spdlog::critical("cannot track the Raft role of this server, stopping: {}", words(e));
    std::abort();
  });
  accepting_ = acceptForever().eagerlyEvaluate([](kj::Exception&& e) {
    spdlog::critical("cannot accept connections any more: {}", words(e));
  });
  publishing_ = publishForever().eagerlyEvaluate(nullptr);
}

ServerOptions Server::coreOptions() {
  auto options = endpoint_->options;
  options.identity = endpoint_->identity.keeper;
  options.connections = [endpoint = endpoint_.get()] { return endpoint->connections.stats(); };
  // A reply to a recall that waits in a queue here has not been seen yet.
  if (options.pollInput)
    options.pollInput = [this] {
      return endpoint_->options.pollInput().then([this] { return scheduler_.afterHighPriority(); });
    };
  return options;
}

// Each time it leads again, others may have led meanwhile: what the core before knew is void.
kj::Promise<void> Server::followRole() {
  auto& replica = endpoint_->replica;
  for (;;) {
    while (!replica.serve()) co_await replica.changed();
    syncKeyring(*endpoint_->store.snapshot(), *endpoint_->options.keyring);
    endpoint_->core = std::make_shared<Core>(
        Core::Parts{.network = network_,
                    .store = endpoint_->store,
                    .readers = endpoint_->readers,
                    .log = replica,
                    .statistics = endpoint_->statistics,
                    .servers = [endpoint = endpoint_.get()] { return endpoint->replicas(); }},
        coreOptions());
    evictEarlierGenerations(*endpoint_->core, generationOfTerm(replica.term()));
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
  auto connections = endpoint_->connections.stats();
  figures.connections.set(connections.open);
  figures.connectionsLimit.set(connections.limit);
  figures.queuedMessages.set(scheduler_.queuedMessages());
  if (rusage usage{}; getrusage(RUSAGE_THREAD, &usage) == 0)
    figures.readers.loopMajorFaults.set(usage.ru_majflt);
  uint64_t executing = 0, serving = 0, sessions = 0, locks = 0, waits = 0, osts = 0;
  if (auto& core = endpoint_->core; core != nullptr) {
    for (auto& session : core->clients.sessions.watched()) executing += session->requestsInFlight;
    for (auto& [index, ost] : core->osts.all()) {
      serving += ost.active;
      osts += !ost.lost;
    }
    sessions = core->clients.sessions.size();
    locks = core->clients.locks.table().locks();
    waits = core->clients.locks.table().waiting();
  }
  figures.leadingTerm.set(endpoint_->leadingTerm());
  figures.appliedIndex.set(endpoint_->replica.appliedIndex());
  figures.retainedLogBytes.set(endpoint_->replica.retainedLogBytes());
  figures.sessions.set(sessions);
  figures.executing.set(executing);
  figures.locks.set(locks);
  figures.lockWaits.set(waits);
  figures.osts.set(osts);
  figures.ostsServing.set(serving);
  figures.setChains(endpoint_->core ? endpoint_->core->cluster.chains.counts() : ChainCounts{});
  figures.buckets.set(endpoint_->core ? endpoint_->core->buckets->tasks.counts() : BucketCounts{});
  figures.trash.set(endpoint_->core ? endpoint_->core->trashSpace->gauges()
                                    : TrashGauges<uint64_t>{});
}

kj::Promise<void> Server::publishForever() {
  for (;;) {
    publish();
    endpoint_->connections.logRefusals();
    co_await timer_.afterDelay(kPublishEvery);
  }
}

// No key is older than the one that the leader of MDT0 signs for itself.
kj::Promise<void> Server::enforcePolicyForever() {
  auto& keyring = *endpoint_->options.keyring;
  ReviewPace pace(endpoint_->options.greetingMax);
  for (;;) {
    syncKeyring(*endpoint_->store.snapshot(), keyring);
    const auto own = keyring.credential();
    if (pace.isDue({keyring.policyVersion(), own ? own->key.id : 0, endpoint_->leadingTerm()},
                   endpoint_->connections.stats().open, timer_.now())) {
      entrance_.review(endpoint_->mdtIndex != 0 || endpoint_->core == nullptr);
      if (endpoint_->core != nullptr) evictBarredSessions(*endpoint_->core);
    }
    co_await timer_.afterDelay(kEnforceEvery);
  }
}

Server::~Server() noexcept(false) {
  stop();
}

void Server::stop() {
  accepting_ = nullptr;
  publishing_ = nullptr;
  following_ = nullptr;
  enforcing_ = nullptr;
  endpoint_->stop();
}

// Without a free descriptor, connections would wait in the backlog and never learn why. So the loop
// keeps a spare one, which it gives up to accept a connection and refuse it.
kj::Promise<void> Server::acceptForever() {
  Descriptor spare = openSpareDescriptor();
  auto nextLog = timer_.now();
  for (uint32_t attempts = 1;; ++attempts) {
    if (attempts % kAcceptsPerYield == 0) co_await scheduler_.yield();
    std::string failure;
    try {
      auto stream = co_await listener_.accept();
      if (!spare) spare = openSpareDescriptor();
      receive(kj::mv(stream), static_cast<bool>(spare));
      if (!spare) spare = openSpareDescriptor();
      continue;
    } catch (const kj::Exception& e) {
      failure = words(e);
    }
    if (timer_.now() >= nextLog) {
      spdlog::error("cannot accept a connection: {}", failure);
      nextLog = timer_.now() + kLogAcceptFailureEvery;
    }
    if (!std::exchange(spare, Descriptor()))
      co_await timer_.afterDelay(endpoint_->options.retryDelay);
  }
}

void Server::receive(kj::Own<kj::AsyncIoStream> given, bool hasDescriptors) {
  auto stream = kj::mv(given);  // a refused one is closed on return
  try {
    Peer peer = peerOf(*stream);
    if (hasDescriptors) return entrance_.enter(kj::mv(stream), std::move(peer));
    const std::string reason =
        "the MDS has run out of file descriptors; raise its limit on open files";
    endpoint_->connections.refused(peer.host, reason);
    sendRefusal(*stream, reason);
  } catch (const kj::Exception& e) {
    spdlog::debug("a new connection was closed by its peer: {}", words(e));
  }
}

void Server::admit(kj::Own<kj::AsyncIoStream> given, Peer peer, kj::Promise<void> barred) {
  auto stream = kj::mv(given);
  auto& limit = endpoint_->connections;
  if (limit.hasRoom(peer.isPrivileged()) || displaceLifeline() || displaceNewcomer())
    return tasks_.add(serve(kj::mv(stream), std::move(peer), kj::mv(barred)));
  limit.refused(peer.host, limit.fullMessage());
  sendRefusal(*stream, limit.fullMessage());
}

// A session works without a lifeline, so lifelines get only the room that nothing else needs.
bool Server::admitLifeline(uint64_t number, kj::PromiseFulfiller<void>& displace) {
  const auto connections = endpoint_->connections.stats();
  if (connections.open > connections.limit) return false;
  newcomers_.erase(number);
  lifelines_.emplace(number, &displace);
  return true;
}

bool Server::displaceLifeline() {
  if (lifelines_.empty()) return false;
  lifelines_.begin()->second->fulfill();
  lifelines_.erase(lifelines_.begin());
  return true;
}

// Keeps silent connections from locking out OSSs and tools until they time out.
bool Server::displaceNewcomer() {
  while (!newcomers_.empty() && *newcomers_.begin()->second.served)
    newcomers_.erase(newcomers_.begin());
  if (newcomers_.empty()) return false;
  auto& oldest = newcomers_.begin()->second;
  if (timer_.now() - oldest.since < kNewcomerGrace) return false;
  endpoint_->connections.refused(oldest.host, endpoint_->connections.fullMessage());
  oldest.displace.fulfill();
  newcomers_.erase(newcomers_.begin());
  return true;
}

kj::Promise<void> Server::serve(kj::Own<kj::AsyncIoStream> stream, Peer peer,
                                kj::Promise<void> barred) {
  const uint64_t number = ++accepted_;
  endpoint_->connections.opened();
  KJ_DEFER(endpoint_->connections.closed(); newcomers_.erase(number); lifelines_.erase(number));
  try {
    keepAlive(*stream);
    auto& options = endpoint_->options;
    // Every peer has something to say several times in a term.
    PeerStream::Patience patience{options.greetingMax,
                                  kj::max(options.idleMax, options.clientTerm)};
    auto displaced = kj::newPromiseAndFulfiller<void>();
    auto tie = std::make_shared<SessionTie>(
        [this, number, &displace = *displaced.fulfiller] { return admitLifeline(number, displace); });
    Connection connection(kj::mv(stream), peer, *this, patience, tie);
    KJ_DEFER(tie->ended(connection.messages.ending()));
    if (!peer.isPrivileged())
      newcomers_.emplace(
          number, Newcomer{timer_.now(), peer.host, connection.served, *displaced.fulfiller});
    co_await connection.run().exclusiveJoin(kj::mv(displaced.promise)).exclusiveJoin(kj::mv(barred));
  } catch (const kj::Exception& e) {
    spdlog::warn("closed the connection from {}: {}", peer.host, words(e));
  }
}

void Server::taskFailed(kj::Exception&& exception) {
  spdlog::warn("a connection failed: {}", words(exception));
}

}  // namespace trainfs::mds
