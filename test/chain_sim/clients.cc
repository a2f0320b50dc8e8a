// Changes.
#include "chain_sim/clients.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "chain_sim/server.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::chain_sim {

namespace {

constexpr size_t kChangesInFlightMax = 4;

uint8_t valueOfChange(uint32_t number) {
  return 1 + ((number - 1) % kValueMax);
}

}  // namespace

void Clients::setValues(Change& change) {
  using enum oss::PeerOp;
  History::Values& values = change.values;
  if (change.op == kWrite || change.op == kPunch) {
    for (uint32_t cell = change.first; cell < change.end; ++cell)
      values.cell(cell) = change.op == kWrite ? valueOfChange(change.number) : 0;
  } else {
    change.end = change.first = change.op == kCut ? change.first : 0;
  }
  if (change.op == kWrite) {
    for (uint32_t cell = 0; cell < change.end; ++cell) values.reaches(cell) = 1;
    values.exists() = 1;
  }
  if (change.op == kCut || change.op == kDestroy) values.endAt(change.first);
  if (change.op == kDestroy) {
    values.exists() = 0;
    ++change.object->destroying;
  }
}

void Clients::startChange() {
  using enum oss::PeerOp;
  if (changes_.size() >= kChangesInFlightMax) return;
  // A stream follows each request that empties an object.
  if (cluster_.streams && world_.chance(20))
    return launch(cluster_.objects[world_.between(0, cluster_.objects.size() - 1)], kCut, 0, 0);
  const auto op =
      world_.chance(55) ? kWrite : world_.oneOf({kPunch, kSync, kSync, kSync, kCut, kDestroy});
  startChange(cluster_.objects[world_.between(0, cluster_.objects.size() - 1)], op);
}

void Clients::startChange(Object& object, oss::PeerOp op) {
  const uint32_t first = world_.between(0, kCells - 1);
  launch(object, op, first,
         std::min(kCells, first + world_.oneOf<uint32_t>({1, 1, 2, 2, 3, kCells})));
}

// One write for each block, all at once. They reach the head in any order.
void Clients::startStream(Object& object) {
  for (uint32_t first = 0; first < kCells; first += 2)
    launch(object, oss::PeerOp::kWrite, first, std::min(kCells, first + 2));
}

void Clients::launch(Object& object, oss::PeerOp op, uint32_t first, uint32_t end) {
  const auto change = changes_.emplace_back(std::make_shared<Change>());
  change->number = ++started_;
  change->object = &object;
  change->op = op;
  change->first = first;
  change->end = end;
  setValues(*change);
  change->isDurable = cluster_.syncsCheaply && op == oss::PeerOp::kWrite && world_.chance(30);
  world_.trace("change %u: %s object %u, cells %u to %u%s", change->number, nameOf(change->op),
               change->object->number, change->first, change->end,
               change->isDurable ? ", durably" : "");
  if (change->op <= oss::PeerOp::kPunch && world_.chance(abandonPercent))
    world_.after(world_.upTo(world_.oneOf<Duration>({500us, 3ms, 1s})),
                 [this, change] { fence(*change); });
  poll(change, 2ms);
}

void Clients::fence(Change& change) {
  if (change.done || change.fenced.exchange(true)) return;
  world_.trace("change %u is abandoned, and its session is fenced", change.number);
  change.awaitsReply = false;
  ++change.attempts;
}

void Clients::poll(const ChangePtr& change, Duration pause) {
  if (change->done) return;
  send(change);
  world_.after(pause,
               [this, change, pause] { poll(change, std::min<Duration>(3 * pause, 700ms)); });
}

void Clients::rowChanged(const ChainRow& before) {
  staleRows_[before.id] = before;
  for (const auto& change : changes_)
    if (world_.chance(50)) world_.after(world_.latency(500us), [this, change] { send(change); });
}

// As the real client: a change is sent again only after its reply, or in a higher epoch.
void Clients::send(const ChangePtr& change) {
  const ChainId chain = change->object->chain;
  const bool stale = world_.faulty && staleRows_.contains(chain) && world_.chance(15);
  const ChainRow& row = stale ? staleRows_[chain] : cluster_.mdt->row(chain);
  if (change->done || row.head() == nullptr || row.epoch < change->epoch + change->awaitsReply)
    return;
  Server* server = cluster_.nodes[row.head()->ost].server.get();
  if (server == nullptr) return;
  if (change->attempts > 0 && !change->fenced) world_.count(Count::kResends);
  change->epoch = row.epoch;
  change->awaitsReply = true;
  server->after(world_.latency(100us), [this, server, change, attempt = ++change->attempts,
                                        epoch = row.epoch, recovers = change->fenced.load()] {
    server->serve(recovers ? serveRecovery(*server, change, attempt)
                           : serveChange(*server, change, attempt, epoch));
  });
}

Task<> Clients::serveChange(Server& server, ChangePtr change, uint32_t attempt, uint32_t epoch) {
  Object& object = *change->object;
  oss::PeerRequest request{.op = change->op,
                           .object = object.id,
                           .offsetBytes = kBorders[change->first],
                           .lengthBytes = kBorders[change->end] - kBorders[change->first]};
  std::vector<std::byte> data;
  std::array<uint64_t, kCells> sums{};
  if (request.op == oss::PeerOp::kWrite) {
    data.assign(request.lengthBytes, std::byte{valueOfChange(change->number)});
    request.data = data;
    if (cluster_.streams && change->number % 4 != 0) request.flags = oss::kPeerBehind;
    if (change->isDurable && world_.weakened != Rule::kDurableWrites)
      request.flags |= oss::kPeerSyncs;
    request.words = {sums.data(), sumPieces(request.offsetBytes, data, sums.data())};
  }
  const bool allowed = !change->done && !change->fenced, excused = mayFail(server, object);
  const History::Tick start = object.history.tick();
  const Duration began = world_.now();
  if (allowed) object.history.begin(start, change->number, change->values);
  const auto result = co_await server.workerFor(object.id).replicas.change(
      {object.chain, epoch}, request, oss::Admission(change->fenced));
  const bool mustWait = change->op == oss::PeerOp::kDestroy && result.errnoOrZero() == EROFS;
  const int error = mustWait ? EAGAIN : result.errnoOrZero();
  const bool didNothing = error == EAGAIN || (error != 0 && world_.now() == began);
  if (!didNothing)
    world_.trace("OST %u answers change %u in epoch %u: %s", server.node.ost, change->number, epoch,
                 nameOfError(error));
  if (didNothing && !object.history.cancel(start))
    world_.fail(text("invariant 1: change %u was refused, but has been read", change->number));
  if (result && !allowed)
    world_.fail(text("invariant 3: change %u was executed after its end", change->number));
  if (result) acknowledged(*change, start, result->verifier);
  if (result && server.epochOf(object.chain)->hasSyncing()) world_.count(Count::kChangesInResync);
  if (error == ENOSPC) world_.count(Count::kNoSpace);
  checkError(server, object, error, excused);
  reply(change, attempt, error);
}

// A reply with an earlier verifier promises nothing: the client's next fsync fails.
void Clients::acknowledged(Change& change, History::Tick start, uint64_t verifier) {
  using enum oss::PeerOp;
  Object& object = *change.object;
  if (verifier != cluster_.mdt->row(object.chain).verifier) return;
  const bool removes = change.op == kCut || change.op == kDestroy;
  using Effect = History::Effect;
  const Effect ofWrite = change.isDurable ? Effect::kDurable : Effect::kVolatile;
  object.history.acknowledge(start, change.values, removes ? Effect::kRemoves : ofWrite);
  if (removes || change.op == kSync) object.history.synced(start);
  world_.count(Count::kDurableWrites, change.isDurable ? 1 : 0);
  world_.count(change.op == kWrite   ? Count::kWrites
               : change.op == kPunch ? Count::kPunches
               : change.op == kSync  ? Count::kSyncs
               : change.op == kCut   ? Count::kCuts
                                     : Count::kDestroys);
}

Task<> Clients::serveRecovery(Server& server, ChangePtr change, uint32_t attempt) {
  reply(change, attempt, co_await stat(server, *change->object, change->number));
}

void Clients::reply(const ChangePtr& change, uint32_t attempt, int error) {
  world_.after(world_.latency(100us), [this, change, attempt, error] {
    if (attempt != change->attempts) return;
    const bool destroys = change->op == oss::PeerOp::kDestroy;
    change->awaitsReply = false;
    if (error != 0 && error != EAGAIN && error != ESTALE && !destroys) fence(*change);
    if (error != 0) return;
    change->done = true;
    change->object->history.close(change->number);
    if (destroys) --change->object->destroying;
    if (change->fenced) world_.count(Count::kRecoveries);
    std::erase(changes_, change);
    if (!world_.faulty) return;
    const bool emptied = destroys || (change->op == oss::PeerOp::kCut && change->first == 0);
    if (cluster_.streams && emptied && changes_.size() < kChangesInFlightMax)
      startStream(*change->object);
    if (world_.chance(50)) probe();
    if (world_.chance(25)) startChange();
  });
}

}  // namespace trainfs::chain_sim
