#include "chain_sim/network.h"

#include <cstring>
#include <utility>

#include "chain_sim/server.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::chain_sim {

namespace {

constexpr Duration kSilenceMax = 3s;

}  // namespace

const char* nameOf(oss::PeerOp op) {
  constexpr std::array kNames = {"write",      "punch",       "cut",     "destroy", "put-corrupt",
                                 "finish",     "settle",      "discard", "sync",    "digest",
                                 "checksums",  "fetch",       "list",    "probe",   "clone",
                                 "has-cursor", "store-cursor"};
  const size_t index = static_cast<size_t>(op) - 1;
  return index < kNames.size() ? kNames[index] : "other";
}

const char* nameOfError(int error) {
  return error == 0 ? "ok" : strerrorname_np(error);
}

Task<oss::PeerReply> Links::call(const oss::PeerAddress& to, const oss::PeerRequest& request,
                                 const std::atomic<bool>& ended) {
  Cluster& cluster = server_.cluster;
  const auto receiver = std::weak_ptr(cluster.nodes[request.ost].server);
  const uint32_t worker = workerOf(request.object, to.ports.size());
  if (ended) co_return oss::PeerReply{.error = ESTALE};
  if (receiver.expired() || worker >= receiver.lock()->workers() ||
      (!cluster.reaches(server_.node.ost, request.ost) && cluster.world.chance(70)))
    co_return oss::PeerReply{.error = EHOSTUNREACH};
  const auto call = std::make_shared<Network::Call>();
  *call = {.links = this,
           .from = server_.node.ost,
           .worker = worker,
           .sender = server_.weak_from_this(),
           .receiver = receiver,
           .request = request,
           .words = {request.words.begin(), request.words.end()},
           .data = {request.data.begin(), request.data.end()},
           .ended = &ended,
           .heardAt = cluster.world.now()};
  call->request.words = call->words;
  call->request.data = call->data;
  cluster.network->send(call);
  struct Reply : std::suspend_always {
    void await_suspend(std::coroutine_handle<> coroutine) const { *waiting = coroutine; }
    std::coroutine_handle<>* waiting;
  };
  co_await Reply{{}, &call->waiting};
  co_return std::move(call->reply);
}

void Links::cancelEnded() {
  Network& network = *server_.cluster.network;
  for (const auto& call : network.calls_)
    if (!call->finished && call->links == this && !call->sender.expired() && *call->ended)
      network.finish(call, {.error = ESTALE});
}

void Network::send(const CallPtr& call) {
  World& world = cluster_.world;
  calls_.push_back(call);
  Duration delay = world.latency(100us);
  if (world.faulty && world.random() % 1000 < resetsPerMille) {
    world.after(world.latency(200us), [this, call] { finish(call, {.error = ECONNRESET}); });
    if (world.chance(30)) return;
    delay = world.upTo(world.oneOf<Duration>({200us, 10ms, 1s}));
  }
  carry(call, delay, [this, call] {
    if (Server* server = call->receiver.lock().get())
      server->after(0us, [this, server, call] { server->serve(answer(*server, call)); });
  });
}

void Network::carry(const CallPtr& call, Duration delay, Action arrived) {
  cluster_.world.after(delay, [this, call, arrived = std::move(arrived)] {
    if (cluster_.reaches(call->from, call->request.ost)) return arrived();
    if (!call->finished || cluster_.world.chance(70)) carry(call, cluster_.world.upTo(1s), arrived);
  });
}

Task<> Network::answer(Server& server, CallPtr call) {
  using enum oss::PeerOp;
  World& world = cluster_.world;
  const oss::PeerRequest& request = call->request;
  if (call->finished || call->sender.expired()) world.count(Count::kLateFrames);
  if (request.op == kPutCorrupt) cluster_.objects[numberOf(request.object) - 1].unrepairable = true;
  auto reply = co_await server.worker(call->worker).replicas.serve(request);
  const bool reconciles = (request.flags & oss::kPeerReconciles) != 0;
  if (reply.error == 0 && request.op == kFinish) world.count(Count::kReconciliations);
  if (reply.error == 0 && request.op == kWrite && reconciles) world.count(Count::kCopies);
  if (reply.error != EAGAIN)
    world.trace("OST %u -> %u, epoch %u of chain %u: %s object %u%s: %s", call->from, request.ost,
                request.epoch, numberOf(request.chain), nameOf(request.op),
                numberOf(request.object), reconciles ? " (reconciling)" : "",
                nameOfError(reply.error));
  carry(call, world.latency(100us),
        [this, call, reply = std::move(reply)]() mutable { finish(call, std::move(reply)); });
}

void Network::finish(const CallPtr& call, oss::PeerReply reply) {
  if (std::exchange(call->finished, true)) return;
  call->reply = std::move(reply);
  if (const auto sender = call->sender.lock())
    sender->after(0us, [waiting = call->waiting] { waiting.resume(); });
}

void Network::tick() {
  const Duration now = cluster_.world.now();
  for (const auto& call : calls_) {
    const auto& receiver = cluster_.nodes[call->request.ost].server;
    if (receiver && !receiver->isPaused() && cluster_.reaches(call->from, call->request.ost)) {
      call->heardAt = now;
      if (call->receiver.expired()) finish(call, {.error = ECONNRESET});
    }
    if (now - call->heardAt >= kSilenceMax || call->sender.expired())
      finish(call, {.error = ETIMEDOUT});
  }
  std::erase_if(calls_, [](const CallPtr& call) { return call->finished; });
}

void Network::closeConnectionsOf(uint32_t ost) {
  for (const auto& call : calls_)
    if (!call->finished && call->request.ost == ost)
      carry(call, cluster_.world.latency(100us),
            [this, call] { finish(call, {.error = ECONNRESET}); });
}

}  // namespace trainfs::chain_sim
