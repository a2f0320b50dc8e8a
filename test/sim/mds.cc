#include "sim/mds.h"

#include <kj/debug.h>

#include <cstdlib>
#include <stdexcept>
#include <utility>

#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "sim/stream.h"

namespace trainfs::sim {
namespace {

constexpr uint64_t kLetterMicrosecondsMax = 3000;

constexpr int64_t kFirstWallSecond = 1'800'000'000, kDaySeconds = 24 * 60 * 60;

// Each MDT but the first finds the others by asking that.
mds::ServerOptions serverOptions(World& world, std::function<Time()> wallClock) {
  mds::ServerOptions options;
  for (uint64_t i = 0; i < world.replicas; ++i)
    options.mgsNodes.push_back(world.servers[i]->self.address);
  options.silenceMax = 20 * kj::SECONDS;
  options.wallClock = std::move(wallClock);
  options.random = [&world] { return world.random.between(0, UINT64_MAX); };
  world.setup.configure(options);
  return options;
}

mds::Replica::Options replicaOptions(World& world, const mds::Member& self) {
  const auto seed = static_cast<uint32_t>(world.random.between(1, 1u << 30));
  if (world.soundDisks) return {.self = self, .seed = seed, .scrub = {.step = 2 * kj::DAYS}};
  return {.self = self,
          .seed = seed,
          .startWait = std::chrono::seconds(world.random.between(0, 3)),
          .scrub = {.start = 0 * kj::SECONDS, .rest = 2 * kj::SECONDS}};
}

}  // namespace

Mds::Mds(World& world, uint16_t mdt, const mds::Members& members, const mds::Member& self)
    : self(self),
      mdt(mdt),
      world_(world),
      clock_(world, static_cast<int64_t>(world.random.between(960, 1040))) {
  mds::MemStore store;
  auto txn = store.begin();
  mds::format(*txn, "trainfs", mdt, {1, 0});
  world.setup.format(*txn);
  mds::setMembers(*txn, mds::kFirstPosition.index, mds::encodeMembers(members));
  mds::setPosition(*txn, mds::kFirstPosition);
  txn->commit();
  txn = nullptr;
  disk_.store = contentOf(store);
}

Mds::~Mds() {
  kill();
}

Mds::Life::Life(Mds& mds)
    : timer(mds.timers_.emplace_back(mds.clock_.now())),
      precise(timer, mds.clock_),
      network{.timer = precise,
              .connect = [&mds](const std::string& address) { return mds.connectTo(address); }},
      storage(mds.disk_, timer, mds.world_.random, mds.self),
      replica(storage, mds, precise, mds.clock_, replicaOptions(mds.world_, mds.self)),
      server({.network = network,
              .listener = listener,
              .store = storage.store(),
              .replica = replica,
              .self = mds.self,
              .statistics = mds.statistics_},
             serverOptions(mds.world_, [&mds] { return mds.wallTime(); })),
      letters(*this) {}

void Mds::Life::taskFailed(kj::Exception&& exception) {
  KJ_LOG(ERROR, "a letter could not be received", exception);
  std::abort();
}

void Mds::start() {
  if (!alive()) life_ = std::make_unique<Life>(*this);
}

void Mds::loseEndOfLog() {
  constexpr auto kMark = mds::ReplicaMark::kIncomplete;
  if (!alive() || world_.replicas < 3) return;
  for (auto& other : world_.servers)
    if (other->mdt == mdt && other->disk_.marks[kMark]) return;
  const uint64_t checkpoint = life_->storage.lastCheckpoint().last.index;
  kill();
  for (auto lost = world_.random.between(1, 20); lost > 0; --lost)
    if (disk_.firstIndex + disk_.log.size() > checkpoint + 1) disk_.log.pop_back();
  disk_.marks[kMark] = true;
  start();
}

void Mds::kill() {
  world_.thaw(self.id);
  life_ = nullptr;
}

void Mds::handOver() {
  if (!alive() || world_.isFrozen(self.id) || !replica().isServing()) return;
  replica().handOver(world_.random.chance(50) ? 0 : world_.anyServer(mdt).self.id);
}

// ---- time ----

void Mds::setClock() {
  auto seconds = static_cast<int64_t>(world_.random.between(0, 2 * kDaySeconds));
  wallSeconds_ = seconds - kDaySeconds;
}

Time Mds::wallTime() const {
  auto elapsed = world_.elapsed() / kj::NANOSECONDS;
  return {kFirstWallSecond + wallSeconds_ + elapsed / 1'000'000'000,
          static_cast<uint32_t>(elapsed % 1'000'000'000)};
}

void Mds::advance() {
  if (alive() && !world_.isFrozen(self.id)) life_->timer.advanceTo(clock_.now());
}

kj::TimePoint Mds::nextEvent() {
  constexpr auto kNever = World::kStart + 365 * kj::DAYS;
  if (!alive() || world_.isFrozen(self.id)) return kNever;
  KJ_IF_MAYBE (event, life_->timer.nextEvent())
    return World::kStart + (*event - World::kStart) * 1000 / clock_.permille + 1 * kj::MICROSECONDS;
  return kNever;
}

// ---- connections of clients, and of other MDTs ----

kj::Promise<kj::Own<kj::AsyncIoStream>> Mds::Listener::accept() {
  while (waiting.empty()) co_await come.wait();
  auto stream = kj::mv(waiting.front());
  waiting.pop_front();
  co_return kj::mv(stream);
}

void Mds::accept(kj::Own<kj::AsyncIoStream> stream) {
  life_->listener.waiting.push_back(kj::mv(stream));
  life_->listener.come.notify();
}

kj::Own<kj::AsyncIoStream> Mds::connect(World::Host from) {
  if (!alive()) return {};
  auto way = [this](World::Host sender, World::Host receiver) -> Way {
    return [this, sender, receiver] { return world_.pass(sender, receiver); };
  };
  auto pipe = kj::newTwoWayPipe();
  accept(kj::heap<Stream>(kj::mv(pipe.ends[0]), way(self.id, from)));
  return kj::heap<Stream>(kj::mv(pipe.ends[1]), way(from, self.id));
}

kj::Promise<kj::Own<kj::AsyncIoStream>> Mds::connectTo(const std::string& address) {
  for (auto& other : world_.servers) {
    if (other->self.address != address) continue;
    if (auto stream = other->connect(self.id); stream.get() != nullptr) return kj::mv(stream);
  }
  return KJ_EXCEPTION(DISCONNECTED, "nobody listens there");
}

// ---- the other replicas ----

void Mds::send(const mds::Member& to, mds::ReplicaLetter letter) {
  if (world_.isCut(self.id, to.id)) return;
  for (auto& other : world_.servers)
    if (other->self.id == to.id && other->alive())
      other->life_->letters.add(other->receive(self.id, std::move(letter)));
}

kj::Promise<void> Mds::receive(World::Host from, mds::ReplicaLetter letter) {
  auto arrival =
      world_.timer.now() + world_.random.between(0, kLetterMicrosecondsMax) * kj::MICROSECONDS;
  auto& last = lastArrival_.try_emplace(from, World::kStart).first->second;
  last = kj::max(last, arrival);
  co_await world_.timer.atTime(last);
  co_await world_.thawed(self.id);
  life_->replica.receive(std::move(letter));
}

void Mds::copyIfNeeded() {
  if (alive() && replica().isDamaged())
    throw std::runtime_error(self.address + " was outvoted although its store is sound");
  if (!alive() || world_.isFrozen(self.id) || !replica().copyFrom()) return;
  auto source = replica().copyFrom()->id;
  kill();
  for (auto& other : world_.servers) {
    if (other->self.id != source || !other->alive() || world_.isCut(source, self.id)) continue;
    disk_.store = contentOf(other->store());
    disk_.log.clear();
  }
  start();
}

std::string Mds::describe() {
  auto text = self.address + ": ";
  if (!alive()) return text + "killed";
  return text + (world_.isFrozen(self.id) ? "frozen, " : "") +
         (replica().isServing() ? "serves" : "follows") + ", term " +
         std::to_string(replica().term()) + ", applied " + std::to_string(replica().appliedIndex());
}

}  // namespace trainfs::sim
