// Map updates from the history of an MDS to the events of a client.
#include <capnp/message.h>
#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "client/mds/mds_session.h"
#include "client/mds/session/map_receiver.h"
#include "lib/cpp/seed.h"
#include "mds/cluster/map/map_history.h"

namespace trainfs::client {

namespace {

using mds::MapHistory;

OstAddress someOst(uint32_t index, uint16_t port = 7180, bool active = true) {
  OstAddress ost;
  ost.index = index;
  ost.uuid = "uuid-" + std::to_string(index);
  ost.host = "oss";
  ost.ports = {port};
  ost.active = active;
  return ost;
}

void fillUpdate(const MapHistory& history, const MapChanges& changes, uint64_t base,
                rpc::MapUpdate::Builder out) {
  auto bytes = encodeMapChanges(changes);
  out.setBase(base);
  out.setVersion(history.map().version);
  out.setDigest(history.digest());
  out.setWhole(!changes.fsname.empty());
  out.setChanges(bytes.asPtr().asConst());
}

MapHistory newHistory(std::vector<OstAddress> osts = {}) {
  ClusterMap map;
  map.fsname = "testfs";
  map.osts = std::move(osts);
  for (auto& ost : map.osts) ost.active = false;
  return MapHistory(map);
}

// Rebuilds the map from what the receiver reports.
struct Follower {
  void take(const MapHistory& history, const MapChanges& changes) {
    capnp::MallocMessageBuilder message;
    auto update = message.initRoot<rpc::MapUpdate>();
    fillUpdate(history, changes, version, update);
    auto map = receiver.take(update.asReader(), version);
    version = map.version;
    for (auto& ost : map.osts) {
      if (ost.ports.empty())
        osts.at(ost.index).active = ost.active;
      else
        osts[ost.index] = ost;
    }
    std::vector<OstAddress> all;
    for (auto& [index, ost] : osts) all.push_back(ost);
    REQUIRE(all == history.map().osts);
    REQUIRE(map.mdts == history.map().mdts);
    REQUIRE(map.featureLevel == history.map().featureLevel);
    REQUIRE(map.fsname == "testfs");
  }
  void catchUp(const MapHistory& history) {
    if (version != 0) return take(history, history.changesSince(version));
    take(history, history.changesSinceAddresses(history.findDigest(receiver.digest()).value_or(0)));
  }

  MapReceiver receiver{0};
  uint64_t version = 0;  // 0: not connected
  std::map<uint32_t, OstAddress> osts;
};

class RecordedEvents final : public MdsEvents {
 public:
  void sessionOpened(SessionId, uint32_t, bool, std::vector<InodeId>) override { ++opened; }
  void mapChanged(ClusterMap map) override { maps.push_back(std::move(map)); }
  void recalled(uint16_t /*mdt*/, const std::vector<Recall>&, Forgotten done) override { done({}); }
  void trusted(uint16_t, BootClock::time_point) override {}
  void lapsed(uint16_t) override {
    if (++lapses == 1) throw std::runtime_error("the first attempt fails");
  }
  void tellWrites(InodeId) override {}
  void writeBack(InodeId, std::function<void()> done) override { done(); }
  ReportOp written(InodeId inode) override { return {.inode = inode}; }
  std::vector<OpenFile> openFiles(uint16_t) override { return {}; }
  std::vector<OpenFile> openAmong(const std::vector<InodeId>&) override { return {}; }
  std::vector<FileLock> heldLocks(uint16_t) override { return {}; }

  std::vector<ClusterMap> maps;
  int opened = 0, lapses = 0;
};

struct ServerState {
  MapHistory history = newHistory({someOst(0), someOst(1)});
  bool opens = true;
  uint32_t termMilliseconds = 600'000;
  std::vector<kj::Promise<void>> updates;
};

// Sends a map update before it replies to openSession.
class HastyMds final : public rpc::Mds::Server {
 public:
  explicit HastyMds(ServerState& state) : state_(state) {}

  kj::Promise<void> hello(HelloContext context) override {
    context.getResults().setProtocolVersion(rpc::PROTOCOL_VERSION);
    context.getResults().setFsname("testfs");
    return kj::READY_NOW;
  }
  kj::Promise<void> openSession(OpenSessionContext context) override {
    if (!std::exchange(state_.opens, false)) return kj::NEVER_DONE;
    auto& history = state_.history;
    auto opened = context.getResults().initOpened();
    opened.setId(1);
    opened.setTermMilliseconds(state_.termMilliseconds);
    opened.setSession(kj::heap<rpc::Session::Server>());
    fillUpdate(history, history.changesSince(0), 0, opened.initMapUpdate());
    uint64_t base = history.map().version;
    history.setOst(someOst(2));
    auto request = context.getParams().getRequest().getCallback().mapUpdatedRequest();
    fillUpdate(history, history.changesSince(base), base, request.initUpdate());
    state_.updates.push_back(request.send().ignoreResult());
    // The client replies to this call after it has received the update.
    auto barrier = context.getParams().getRequest().getCallback().tellWritesRequest();
    return barrier.send().ignoreResult();
  }

 private:
  ServerState& state_;
};

struct SessionRig {
  template <typename Condition>
  void until(Condition condition) {
    auto end = std::chrono::steady_clock::now() + std::chrono::seconds(60);
    while (!condition()) {
      REQUIRE(std::chrono::steady_clock::now() < end);
      io.provider->getTimer().afterDelay(1 * kj::MILLISECONDS).wait(io.waitScope);
    }
  }

  kj::AsyncIoContext io = kj::setupAsyncIo();
  ServerState state;
  kj::Own<kj::ConnectionReceiver> listener =
      io.provider->getNetwork().parseAddress("127.0.0.1", 0).wait(io.waitScope)->listen();
  capnp::TwoPartyServer server{kj::heap<HastyMds>(state)};
  kj::Promise<void> listening = server.listen(*listener).eagerlyEvaluate(nullptr);
  MdsClientOptions options{.servers = {{"127.0.0.1", static_cast<uint16_t>(listener->getPort())}},
                           .fsname = "testfs",
                           .clientName = "test"};
  RecordedEvents events;
  MdsInbox inbox;
  MdsSession session{0,
                     options.servers,
                     options,
                     events,
                     inbox,
                     io.provider->getNetwork(),
                     io.provider->getTimer(),
                     {}};
};

}  // namespace

TEST_CASE("map updates reproduce the map, across changes of leader") {
  SEEDED(random);
  auto history = newHistory();
  std::vector<Follower> followers(5);
  for (int step = 0; step < 3000; ++step) {
    auto choice = random.between(0, 99);
    auto& follower = followers[random.between(0, followers.size() - 1)];
    if (choice < 50) {
      history.setOst(someOst(random.between(0, 30), random.chance(90) ? 1 : 2, random.chance(50)));
    } else if (choice < 53) {
      history.setMdts({{0, {"mds" + std::to_string(step)}, true}});
    } else if (choice < 55) {
      history.setFeatureLevel(history.map().featureLevel + 1);
    } else if (choice < 57) {
      history = newHistory(history.map().osts);
      for (auto& each : followers) each.version = 0;
    } else if (choice < 62) {
      follower.version = 0;
    } else {
      follower.catchUp(history);
    }
  }
}

TEST_CASE("the history of digests is bounded") {
  auto history = newHistory();
  auto first = history.digest();
  for (uint16_t port = 1; port < MapHistory::kDigestsMax; ++port) history.setOst(someOst(0, port));
  CHECK(history.findDigest(first));
  history.setOst(someOst(1));
  CHECK(!history.findDigest(first));
}

TEST_CASE("after an update that does not apply, a client takes only a whole one") {
  auto history = newHistory({someOst(0)});
  Follower follower;
  follower.catchUp(history);
  history.setOst(someOst(1));
  capnp::MallocMessageBuilder message;
  auto update = message.initRoot<rpc::MapUpdate>();
  fillUpdate(history, history.changesSince(1), 1, update);
  CHECK_THROWS(follower.receiver.take(update.asReader(), 7));
  CHECK_THROWS(follower.receiver.take(update.asReader(), 1));
  CHECK(follower.receiver.digest() == 0);
  follower.take(history, history.changesSince(0));
}

TEST_CASE("a map update that overtakes the reply to openSession is applied after it") {
  SessionRig rig;
  rig.until([&] { return rig.events.opened == 1; });
  REQUIRE(rig.events.maps.size() == 2);
  CHECK(rig.events.maps[0].osts.size() == 2);
  CHECK(rig.events.maps[1].osts == std::vector{someOst(2)});
  rig.state.updates[0].wait(rig.io.waitScope);
}

TEST_CASE("a task of the session that fails does not end the process") {
  SessionRig rig;
  rig.state.termMilliseconds = 2000;
  rig.until([&] { return rig.events.lapses == 2; });
}

TEST_CASE("the further addresses of an OST reach clients and count in the digest", "[map]") {
  auto history = newHistory({someOst(0)});
  Follower follower;
  follower.catchUp(history);
  const uint64_t plain = history.digest();
  auto ost = someOst(0);
  ost.addresses = {"10.2.0.7", "fd00::7"};
  history.setOst(ost);
  CHECK(history.digest() != plain);
  follower.catchUp(history);
  history.setOst(someOst(0));
  CHECK(history.digest() == plain);
  follower.catchUp(history);

  ost.addresses.assign(kOstAddressesMax, "oss");
  history.setOst(ost);
  CHECK_THROWS(decodeMapChanges(encodeMapChanges(history.changesSince(follower.version))));
}

}  // namespace trainfs::client
