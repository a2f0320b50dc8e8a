#include "sim/world.h"

#include "sim/mds.h"

namespace trainfs::sim {
namespace {

constexpr kj::Duration kStepMax = 20 * kj::MILLISECONDS;
constexpr uint64_t kDelayMicrosecondsMax = 2000;

}  // namespace

World::World(kj::WaitScope& scope, uint64_t seed, uint64_t mdts, uint64_t replicas, bool soundDisks,
             Setup given)
    : scope(scope), random(seed), mdts(mdts), replicas(replicas), soundDisks(soundDisks),
      setup(std::move(given)) {
  for (uint64_t mdt = 0; mdt < mdts; ++mdt) {
    mds::Members members;
    for (uint64_t id = mdt * replicas + 1; id <= (mdt + 1) * replicas; ++id)
      members.push_back({.id = id, .address = setup.hostPrefix + std::to_string(id) + ":7171"});
    for (auto& member : members)
      servers.push_back(std::make_unique<Mds>(*this, static_cast<uint16_t>(mdt), members, member));
  }
  for (auto& server : servers) server->start();
}

World::~World() {
  servers.clear();  // what they send goes by the rest
  scope.poll();     // calls that they have left end
}

Mds& World::anyServer(uint16_t mdt) {
  return *servers[mdt * replicas + random.between(0, replicas - 1)];
}

Mds& World::anyServer() {
  return *servers[random.between(0, servers.size() - 1)];
}

// From one event to the next, of whichever clock it is.
void World::advance(kj::Duration duration) {
  for (auto end = timer.now() + duration; timer.now() < end;) {
    const auto next = nextEvent(kj::min(end, timer.now() + kStepMax));
    advanceTo(kj::max(next, timer.now() + 10 * kj::MICROSECONDS));
  }
}

kj::TimePoint World::nextEvent(kj::TimePoint latest) {
  KJ_IF_MAYBE (event, timer.nextEvent()) latest = kj::min(latest, *event);
  for (auto& server : servers) latest = kj::min(latest, server->nextEvent());
  return latest;
}

void World::advanceTo(kj::TimePoint time) {
  timer.advanceTo(time);
  for (auto& server : servers) server->advance();
  scope.poll();
  for (auto& server : servers) server->copyIfNeeded();
}

kj::Promise<void> World::pass(Host from, Host to) {
  auto delay = random.between(0, kDelayMicrosecondsMax) * kj::MICROSECONDS;
  return timer.afterDelay(delay).then([=, this] { return awaitWay(from, to); });
}

kj::Promise<void> World::awaitWay(Host from, Host to) {
  if (!isCut(from, to) && !isFrozen(from) && !isFrozen(to)) return kj::READY_NOW;
  return better_.wait().then([=, this] { return awaitWay(from, to); });
}

void World::cut(Host from, Host to) {
  cut_.insert({from, to});
}

void World::isolate(Host host) {
  for (auto& server : servers) cut(host, server->self.id), cut(server->self.id, host);
}

void World::heal() {
  cut_.clear();
  better_.notify();
}

void World::thaw(Host host) {
  if (frozen_.erase(host) != 0) better_.notify();
}

kj::Promise<void> World::thawed(Host host) {
  while (isFrozen(host)) co_await better_.wait();
}

}  // namespace trainfs::sim
