// A client of an OSS with several addresses.
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <list>
#include <thread>
#include <vector>

#include "client/transport/oss_links.h"
#include "trainfs/base/socket_address.h"
#include "trainfs/protocol/feature_level.h"
#include "unit/client/fakes/data_client_fixture.h"
#include "unit/oss/several_osts.h"

namespace trainfs::client::links_test {

constexpr OssLinks::TimePoint kLinksStart{std::chrono::hours(1)};
using LinkList = std::vector<OssLinks::Link>;

// Submits requests that stay unanswered, and returns how many each link has got.
std::array<uint32_t, 3> spreadOver(OssLinks& links, int requests, OssLinks::TimePoint now) {
  std::array<uint32_t, 3> counts{};
  for (int i = 0; i < requests; ++i) {
    const uint32_t lane = links.chooseLane(now).value();
    ++links.load(lane);
    ++counts.at(links.linkOf(lane).value());
  }
  return counts;
}

// Forwards the connections to `host` and `port` to a port of 127.0.0.1.
class LinkRelay {
 public:
  LinkRelay(const std::string& host, uint16_t port, uint16_t to)
      : listener_(oss::listenOn(host, port).socket),
        to_(to),
        thread_([this](const std::stop_token& stop) { run(stop); }) {}

  // From now on, what clients send stays in the relay.
  void hold() { holding_ = true; }
  size_t heldBytes() const { return heldBytes_; }
  size_t forwardedBytes() const { return forwardedBytes_; }
  // Clients see the link fail. The server notices nothing.
  void cut() {
    thread_.request_stop();
    thread_.join();
    listener_ = Descriptor();
    for (Pair& pair : pairs_) pair.client = Descriptor();
  }
  // After cut(): sends what was held, and waits until the server is through with it.
  void deliverLate() {
    for (Pair& pair : pairs_) {
      send(*pair.server, pair.held.data(), pair.held.size(), MSG_NOSIGNAL);
      shutdown(*pair.server, SHUT_WR);
      while (recv(*pair.server, buffer_.data(), buffer_.size(), 0) > 0) {
      }
    }
  }

 private:
  struct Pair {
    Descriptor client, server;
    std::string held;
  };

  void run(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      std::vector<pollfd> sockets{{*listener_, POLLIN, 0}};
      for (const Pair& pair : pairs_)
        sockets.insert(sockets.end(), {{*pair.client, POLLIN, 0}, {*pair.server, POLLIN, 0}});
      poll(sockets.data(), sockets.size(), 10);
      if (Descriptor client(accept(*listener_, nullptr, nullptr)); client) {
        Descriptor server(socket(AF_INET, SOCK_STREAM, 0));
        const auto address = numericAddress("127.0.0.1", to_);
        if (connect(*server, address->get(), address->bytes) == 0)
          pairs_.push_back({std::move(client), std::move(server), {}});
      }
      pairs_.remove_if(
          [this](Pair& pair) { return !forward(pair, true) || !forward(pair, false); });
    }
  }
  bool forward(Pair& pair, bool toServer) {
    const int from = toServer ? *pair.client : *pair.server;
    const ssize_t got = recv(from, buffer_.data(), buffer_.size(), MSG_DONTWAIT);
    if (got <= 0) return got < 0 && errno == EAGAIN;
    if (toServer && holding_) {
      pair.held.append(buffer_.data(), got);
      heldBytes_ += got;
      return true;
    }
    forwardedBytes_ += got;
    return send(toServer ? *pair.server : *pair.client, buffer_.data(), got, MSG_NOSIGNAL) == got;
  }

  Descriptor listener_;
  const uint16_t to_;
  std::list<Pair> pairs_;
  std::array<char, 65536> buffer_{};
  std::atomic<bool> holding_{false};
  std::atomic<size_t> heldBytes_{0}, forwardedBytes_{0};
  std::jthread thread_;
};

ClusterMap mapWithHosts(const oss::SeveralOsts& oss, FeatureLevel level, const std::string& host,
                        const std::vector<std::string>& further) {
  ClusterMap map = oss.map(0, level);
  for (OstAddress& ost : map.osts) {
    ost.active = true;
    ost.host = host;
    ost.addresses = further;
  }
  return map;
}

struct LinkedClient : Client {
  explicit LinkedClient(ClusterMap map) : Client({.workers = 1, .localReads = false}) {
    client->setMap(std::move(map));
    client->setSession(oss::SeveralOsts::sessionOf(0), 1);
  }
  static constexpr size_t kBytes = 20'000;
  static std::vector<std::byte> filled(uint8_t value) {
    std::vector<std::byte> data(kBytes, std::byte{value});
    return data;
  }
  int fill(uint8_t value) { return write(extentOf(0, 0, kBytes), filled(value)); }
  bool holds(uint8_t value) {
    std::vector<std::byte> data;
    return read(extentOf(0, 0, kBytes), data) == 0 && data == filled(value);
  }
};

TEST_CASE("requests spread over the links that are up", "[links]") {
  const uint32_t lanes = GENERATE(1, 2, 3, 8), rotation = GENERATE(0, 1, ~0U);
  OssLinks links({"a", "b", "c"}, lanes, rotation);
  CHECK(links.linkToTry(0) == 0);
  CHECK(links.reached(2, kLinksStart));
  CHECK(links.linkToTry(0) == 2);
  CHECK_FALSE(links.chooseLane(kLinksStart));
  CHECK(links.reached(0, kLinksStart));
  CHECK(spreadOver(links, 48, kLinksStart) == std::array<uint32_t, 3>{24, 0, 24});
  for (uint32_t lane = 0; lane < kBulkLanesMax; ++lane)
    CHECK((links.load(lane) > 0) == (lane < std::max(lanes, 2U)));
}

TEST_CASE("a slower link gets less, and is measured again later", "[links]") {
  OssLinks links({"fast", "slow"}, 2, 0);
  for (const OssLinks::Link link : {0, 1}) links.reached(link, kLinksStart);
  // Two transfers that overlap show the same speed as two in a row.
  for (int i = 0; i < 2; ++i) links.transferred(0, kMiB, kLinksStart, kLinksStart + 2ms);
  links.transferred(1, kMiB, kLinksStart, kLinksStart + 10ms);
  links.transferred(0, 4096, kLinksStart, kLinksStart + 1s);  // too small to count
  CHECK(spreadOver(links, 8, kLinksStart + 10ms)[1] == 0);
  CHECK(spreadOver(links, 1, kLinksStart + 10s)[1] == 1);
  const uint32_t slow = spreadOver(links, 101, kLinksStart + 10s)[1];
  CHECK((slow >= 8 && slow <= 10));
}

TEST_CASE("links that are down are probed with back-off", "[links]") {
  OssLinks links({"a", "b", "never"}, 2, 0);
  CHECK(links.takeDueProbes(kLinksStart) == LinkList{0, 1, 2});
  for (const OssLinks::Link link : {0, 1}) links.reached(link, kLinksStart + 1ms);
  std::vector<int> probedAt;
  for (int second = 0; second < 100; ++second)
    if (!links.takeDueProbes(kLinksStart + second * 1s).empty()) probedAt.push_back(second);
  CHECK(probedAt == std::vector{1, 3, 7, 15, 31, 61, 91});

  const auto now = kLinksStart + 100s;
  CHECK_FALSE(links.failed(0, kLinksStart, now));  // an older socket than the one that worked
  CHECK(links.failed(0, now, now));
  CHECK(links.linkOf(0) == 1);
  CHECK(links.linkOf(1) == 1);
  CHECK(links.takeDueProbes(now + 1s) == LinkList{0});
  CHECK(links.failed(1, now, now + 1s));
  CHECK_FALSE(links.linkOf(0));
  CHECK(links.linkToTry(0) == 0);
  links.failed(0, now, now + 2s);
  CHECK(links.linkToTry(0) == 1);
  links.addOst({.ost = 3}, true);
  CHECK(links.takeDueProbes(now + 1s) == LinkList{0, 1, 2});
}

TEST_CASE("an OST that has left its OSS does not hide the others", "[links]") {
  oss::SeveralOsts oss;
  ClusterMap map = mapWithHosts(oss, kLevelSharedConnections, "127.0.0.1", {"127.0.0.2"});
  map.osts.push_back(map.osts.back());
  map.osts.back().index = 7;
  LinkedClient user(map);
  CHECK(user.fill(1) == 0);
}

TEST_CASE("a write that arrives late on a failed link is not executed", "[links]") {
  const FeatureLevel level = GENERATE(FeatureLevel{0}, kLevelSharedConnections);
  oss::SeveralOsts oss;
  LinkRelay first("127.0.0.2", oss.port(), oss.port());
  const auto data = LinkedClient::filled(2);
  std::promise<int> resent;
  LinkedClient user(mapWithHosts(oss, level, "127.0.0.2", {"127.0.0.3"}));
  REQUIRE(user.fill(1) == 0);
  first.hold();
  user.client->write({{extentOf(0, 0, data.size()), data}},
                     [&](auto result) { resent.set_value(result.errnoOrZero()); });
  REQUIRE(eventually([&] { return first.heldBytes() > data.size(); }));
  const LinkRelay second("127.0.0.3", oss.port(), oss.port());
  first.cut();
  REQUIRE(outcomeOf(resent) == 0);
  CHECK(user.holds(2));
  REQUIRE(user.fill(3) == 0);
  first.deliverLate();
  CHECK(user.holds(3));
}

TEST_CASE("wrong, silent and dead addresses get no requests", "[links]") {
  oss::SeveralOsts oss, stranger({}, "another target");
  const LinkRelay wrong("127.0.0.2", oss.port(), stranger.port());
  const Descriptor silent(oss::listenOn("127.0.0.3", oss.port()).socket);
  const std::string first = GENERATE("127.0.0.2", "127.0.0.3", "127.0.0.4");
  LinkedClient user(mapWithHosts(oss, kLevelSharedConnections, first,
                                 {"127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.1"}));
  REQUIRE(user.fill(1) == 0);
  REQUIRE(eventually([&] { return wrong.forwardedBytes() >= 2 * sizeof(BulkHeader); }));
  for (uint8_t value = 2; value < 20; ++value) {
    REQUIRE(user.fill(value) == 0);
    REQUIRE(user.holds(value));
  }
  CHECK(wrong.forwardedBytes() < LinkedClient::kBytes);
}

TEST_CASE("further addresses last until the OST registers without them", "[links]") {
  oss::SeveralOsts oss;
  LinkedClient user(mapWithHosts(oss, kLevelSharedConnections, "127.0.0.2", {"127.0.0.1"}));
  REQUIRE(user.fill(1) == 0);
  ClusterMap ofNewLeader = mapWithHosts(oss, kLevelSharedConnections, "127.0.0.2", {});
  for (OstAddress& ost : ofNewLeader.osts) ost.active = false;
  user.client->setMap(ofNewLeader);
  REQUIRE(user.fill(2) == 0);

  const LinkRelay relay("127.0.0.2", oss.port(), oss.port());
  ClusterMap registered;
  registered.osts.push_back({.index = 0, .active = true});
  user.client->setMap(registered);
  REQUIRE(user.fill(3) == 0);
  CHECK(relay.forwardedBytes() > LinkedClient::kBytes);
}

}  // namespace trainfs::client::links_test
