#include "mds/replica/raft/replica_connection.h"

#include <kj/debug.h>

#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/replica_wire.h"
#include "mds/state/model/records.h"
#include "protocol/hello.h"
#include "protocol/identity_choice.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kPatience = 3 * kj::SECONDS;  // with each step

auto withServerId(auto use) {
  capnp::word scratch[4] = {};
  capnp::MallocMessageBuilder message(scratch);
  auto id = message.getRoot<capnp::rpc::twoparty::VatId>();
  id.setSide(capnp::rpc::twoparty::Side::SERVER);
  return use(id.asReader());
}

}  // namespace

ReplicaConnection::ReplicaConnection(kj::Own<kj::AsyncIoStream> given)
    : stream(kj::mv(given)),
      network(*stream, capnp::rpc::twoparty::Side::CLIENT),
      system(capnp::makeRpcClient(network)),
      mds(withServerId([&](auto id) { return system.bootstrap(id); }).castAs<rpc::Mds>()) {}

// The network reports no disconnection while a reference to its connection exists.
kj::Own<capnp::OutgoingRpcMessage> ReplicaConnection::newMessage(size_t words) {
  auto server = withServerId([&](auto id) { return network.connect(id); });
  return KJ_ASSERT_NONNULL(server)->newOutgoingMessage(static_cast<kj::uint>(words));
}

kj::Promise<kj::Own<ReplicaConnection>> connectToServer(const Network& network,
                                                        const std::string& address,
                                                        FileSystemId expected) {
  auto& timer = network.timer;
  auto stream = co_await timer.timeoutAfter(kPatience, network.connect(address));
  auto connection = kj::heap<ReplicaConnection>(kj::mv(stream));
  auto hello = makeHelloRequest(connection->mds);
  encodeFileSystemId(expected, hello.initExpected());
  hello.setPolicyVersion(UINT64_MAX);  // it comes through the log and from MDT0
  auto greeting = co_await timer.timeoutAfter(kPatience, hello.send());
  const auto mismatch = protocolMismatch(greeting);
  KJ_REQUIRE(mismatch.empty(), "cannot talk to the MDS", mismatch);
  connection->greeting = {.fsname = greeting.getFsname().cStr(),
                          .mdtIndex = greeting.getMdtIndex(),
                          .highestLevel = greeting.getHighestLevel(),
                          .floor = greeting.getFloor(),
                          .term = greeting.getTerm(),
                          .appliedIndex = greeting.getAppliedIndex(),
                          .identity = decodeFileSystemId(greeting.getIdentity()),
                          .isElected = greeting.getElected()};
  for (auto server : greeting.getServers())
    if (connection->servers.size() < kMdtServersMax) connection->servers.push_back(server.cStr());
  // Starts the lookups that a failover will need. They go on without the promises.
  for (const auto& server : connection->servers) auto started = network.lookUp(server);
  co_return kj::mv(connection);
}

kj::Promise<kj::Own<ReplicaConnection>> connectToReplica(const Network& network,
                                                         const ReplicaIdentity& identity,
                                                         const Member& to) {
  auto& keeper = *identity.keeper;
  const auto address = to.address;
  auto connection = co_await connectToServer(network, address, keeper.own());
  const auto& greeting = connection->greeting;
  if (greeting.mdtIndex == identity.mdtIndex) {
    keeper.noteMember(address, greeting.identity);
    if (auto wrong = identityMismatch(keeper.own(), greeting.identity); !wrong.empty()) {
      keeper.logRefusal(
          address, "refusing the replica at " + address + ": " + wrong + "; " + kStrangerAdvice);
      KJ_FAIL_REQUIRE("this address now belongs to a different target", wrong);
    }
  }
  KJ_REQUIRE(keeper.superseded().empty(), "this replica is a former member");
  auto request = connection->mds.replicaRequest();
  request.setFsname(identity.fsname.c_str());
  request.setMdtIndex(identity.mdtIndex);
  encode(identity.self, request.initFrom());
  request.setTo(to.id);
  encodeFileSystemId(keeper.own(), request.initIdentity());
  auto response = co_await network.timer.timeoutAfter(kPatience, request.send());
  KJ_REQUIRE(response.getError() == 0, "the replica refused the request", response.getMessage());
  connection->replica = response.getReplica();
  connection->takesOneWay = response.getTakesOneWay();
  co_return kj::mv(connection);
}

kj::Promise<Members> askMembers(const Network& network, ReplicaConnection& connection) {
  auto response =
      co_await network.timer.timeoutAfter(kPatience, connection.mds.replicasRequest().send());
  Members members;
  for (auto member : response.getStatus().getMembers())
    if (members.size() < kMdtServersMax) members.push_back(decode(member));
  co_return members;
}

}  // namespace trainfs::mds
