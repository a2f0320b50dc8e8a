// The ports and copies that requests go to, without servers.
#include <catch2/catch_test_macros.hpp>
#include <set>

#include "client/oss/port_choice.h"
#include "client/oss/replica_table.h"
#include "client/transport/oss_links.h"

namespace trainfs::client::port_choice_test {

constexpr uint32_t kPorts = 12;  // a multiple of the copies, so both rotations can fall into step
constexpr ChainId kChain = replicatedChain(3, 1);

Request requestFor(BulkOp op, uint64_t inode, uint64_t offsetBytes = 0) {
  Request request{.op = op, .chain = kChain, .portCount = kPorts};
  request.started = request.answeredAt = std::chrono::steady_clock::now();
  request.slices.push_back({.object = {.inode = {inode}}, .offsetBytes = offsetBytes});
  return request;
}

uint32_t portFor(const PortChoice& ports, Request request) {
  ports.prepare(request);
  return ports.portOf(request, 0);
}

TEST_CASE("a library uses one port for all objects, and the next process another") {
  std::set<uint32_t> used;
  for (uint64_t session = 1; session <= kPorts; ++session) {
    PortChoice ports({.fewConnections = true});
    ports.setSession({session});
    const Request early = requestFor(BulkOp::kRead, 1);
    CHECK(portFor(ports, early) == workerOf(early.slices[0].object, kPorts));
    ports.allowAnyPort();
    for (uint64_t inode = 1; inode < 50; ++inode)
      used.insert(
          portFor(ports, requestFor(inode % 2 == 0 ? BulkOp::kRead : BulkOp::kWrite, inode)));
    CHECK(used.size() == session);
  }
}

TEST_CASE("a library has further lanes only while its descriptors suffice for all OSSs") {
  PortChoice ports({.connectionsMax = 256, .fewConnections = true});
  ports.allowAnyPort();
  for (uint32_t ost = 0; ost < 256; ++ost) {
    CHECK(ports.affords(2) == (ost <= 128));
    ports.moveOst({.index = ost, .host = std::to_string(ost / 2), .ports = {7180}});
  }
  for (uint32_t ost = 0; ost < 256; ++ost) ports.moveOst({.index = ost, .host = "a", .ports = {1}});
  CHECK(ports.affords(2));

  OssLinks links({"a", "b", "c"}, 2, 5);
  for (const OssLinks::Link link : {2U, 1U, 0U}) {
    links.reached(link, {});
    CHECK(links.linkOf(links.laneOfFirstLink()) == link);
  }
}

TEST_CASE("a mount spreads the reads of a hot object over all ports and copies, and nothing else") {
  const DataClientOptions options{.rack = "rack0"};
  PortChoice ports(options);
  ports.allowAnyPort();
  ReplicaTable replicas(options);
  ClusterMap map{.chains = {{.id = kChain, .epoch = 1}}};
  for (uint32_t ost = 0; ost < 3; ++ost) {
    map.osts.push_back({.index = ost,
                        .ports = std::vector<uint16_t>(kPorts, 1),
                        .active = true,
                        .rack = "rack" + std::to_string(ost)});
    map.chains[0].members.push_back({.ost = ost, .state = MemberState::kServing});
  }
  replicas.setMap(map);
  const auto placesOf = [&](BulkOp op, uint64_t inode) {
    std::set<std::pair<uint32_t, uint32_t>> places;
    for (uint64_t offset = 0; offset < 4 * kMiB * 3 * kPorts; offset += 4 * kMiB) {
      Request request = requestFor(op, inode, offset);
      ports.prepare(request);
      if (!replicas.choose(request, request.started))
        places.insert({request.ost, ports.portOf(request, 0)});
    }
    return places.size();
  };
  CHECK(placesOf(BulkOp::kRead, 1) == 1);
  Request hot = requestFor(BulkOp::kRead, 1);
  hot.answeredAt += std::chrono::hours(1);
  ports.noteReply(hot, {.flags = kExtentHot});
  CHECK(placesOf(BulkOp::kRead, 1) == 3 * kPorts);
  CHECK(placesOf(BulkOp::kRead, 2) == 1);
  CHECK(placesOf(BulkOp::kWrite, 1) == 1);
}

}  // namespace trainfs::client::port_choice_test
