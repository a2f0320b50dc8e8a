// A cluster of MDTs with clients, in one process on one event loop: the servers that ship, on
// simulated disks, network and clocks. All that is random comes from one seed.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string>
#include <utility>
#include <vector>

#include "lib/cpp/seed.h"
#include "mds/base/condition.h"

namespace trainfs::mds {
class Txn;
struct ServerOptions;
}  // namespace trainfs::mds

namespace trainfs::sim {

class Mds;

// What another simulator changes about the servers.
struct Setup {
  std::string hostPrefix = "mds";  // the ID of the replica follows
  std::function<void(mds::Txn&)> format = [](mds::Txn&) {};
  std::function<void(mds::ServerOptions&)> configure = [](mds::ServerOptions&) {};
};

class World {
 public:
  using Host = uint64_t;  // servers have the ids of their replicas, clients others

  World(kj::WaitScope& scope, uint64_t seed, uint64_t mdts, uint64_t replicas, bool soundDisks,
        Setup setup = {});
  ~World();

  void advance(kj::Duration duration);
  // The two halves of one step of that.
  kj::TimePoint nextEvent(kj::TimePoint latest);
  void advanceTo(kj::TimePoint time);
  kj::Duration elapsed() const { return timer.now() - kStart; }

  // ---- the network ----

  // Resolves when bytes that leave now have come there.
  kj::Promise<void> pass(Host from, Host to);
  void cut(Host from, Host to);  // one way
  void isolate(Host host);
  void heal();
  bool isCut(Host from, Host to) const { return cut_.contains({from, to}); }
  // As by SIGSTOP: it does nothing, and others are not told.
  void freeze(Host host) { frozen_.insert(host); }
  void thaw(Host host);
  bool isFrozen(Host host) const { return frozen_.contains(host); }
  kj::Promise<void> thawed(Host host);

  Mds& anyServer(uint16_t mdt);
  Mds& anyServer();

  static constexpr kj::TimePoint kStart = kj::origin<kj::TimePoint>() + 1000 * kj::SECONDS;
  kj::WaitScope& scope;
  kj::TimerImpl timer{kStart};  // of the network and the clients
  test::Random random;
  const uint64_t mdts, replicas;              // of each MDT
  const bool soundDisks;                      // no log rots, and no replica distrusts its disk
  const Setup setup;
  std::vector<std::unique_ptr<Mds>> servers;  // those of MDT0 first

 private:
  kj::Promise<void> awaitWay(Host from, Host to);

  std::set<std::pair<Host, Host>> cut_;
  std::set<Host> frozen_;
  mds::Condition better_;  // the network, or a host
};

}  // namespace trainfs::sim
