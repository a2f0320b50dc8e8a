#include "mds/server/rpc/damaged_server.h"

#include <capnp/rpc-twoparty.h>
#include <kj/debug.h>

#include <utility>

#include "mds/server/rpc/server.h"
#include "protocol/hello.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t kGreetedConnectionsMax = 512;
constexpr uint64_t kGreetedMessageWordsMax = 8192;
constexpr kj::Duration kGreetedConnectionLife = 5 * kj::SECONDS;
constexpr kj::Duration kGreeterRetryDelay = 100 * kj::MILLISECONDS;

}  // namespace

class DamagedServer::Greeter final : public rpc::Mds::Server {
 public:
  explicit Greeter(const Parts& parts) : parts_(parts) {}

  // UNIMPLEMENTED would make the caller take this for an older server.
  DispatchCallResult dispatchCall(
      uint64_t interfaceId, uint16_t methodId,
      capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer> context) override {
    constexpr uint16_t kHello = 0;
    if (methodId != kHello)
      kj::throwFatalException(
          KJ_EXCEPTION(DISCONNECTED, "this replica is damaged; see 'tfs health'"));
    return rpc::Mds::Server::dispatchCall(interfaceId, methodId, context);
  }

 protected:
  kj::Promise<void> hello(HelloContext context) override {
    auto results = context.getResults();
    results.setProtocolVersion(protocolVersionAt(0));
    results.setHighestLevel(kFeatureLevelMax);
    results.setFsname(parts_.identity.fsname);
    results.setMdtIndex(parts_.identity.mdtIndex);
    auto servers = results.initServers(parts_.members.size());
    for (size_t i = 0; i < parts_.members.size(); ++i) servers.set(i, parts_.members[i].address);
    if (context.getParams().getWithCondition())
      encodeReplicaCondition(parts_.condition(), results.initCondition());
    return kj::READY_NOW;
  }

 private:
  const Parts& parts_;
};

DamagedServer::DamagedServer(Parts parts, const ServerOptions& options, Statistics& statistics)
    : parts_(std::move(parts)),
      entrance_(parts_.network, options, statistics, refusedKeys_, keyNeededMessage(),
                [this](kj::Own<kj::AsyncIoStream> stream, const Peer&, kj::Promise<void> barred) {
                  if (connections_ < kGreetedConnectionsMax)
                    tasks_.add(serve(kj::mv(stream), kj::mv(barred)));
                }),
      tasks_(*this) {
  statistics.leadingTerm.set(0);
  tasks_.add(acceptForever());
}

kj::Promise<void> DamagedServer::acceptForever() {
  for (;;) {
    try {
      auto stream = co_await parts_.listener.accept();
      Peer peer = peerOf(*stream);
      entrance_.enter(kj::mv(stream), std::move(peer));
      continue;
    } catch (const kj::Exception& exception) {
      spdlog::debug("cannot accept a connection: {}", words(exception));
    }
    co_await parts_.network.timer.afterDelay(kGreeterRetryDelay);
  }
}

kj::Promise<void> DamagedServer::serve(kj::Own<kj::AsyncIoStream> stream,
                                       kj::Promise<void> barred) {
  ++connections_;
  KJ_DEFER(--connections_);
  capnp::TwoPartyVatNetwork network(*stream, capnp::rpc::twoparty::Side::SERVER,
                                    {.traversalLimitInWords = kGreetedMessageWordsMax});
  auto system = capnp::makeRpcServer(network, kj::heap<Greeter>(parts_));
  co_await network.onDisconnect()
      .exclusiveJoin(kj::mv(barred))
      .exclusiveJoin(parts_.network.timer.afterDelay(kGreetedConnectionLife));
}

void DamagedServer::taskFailed(kj::Exception&& exception) {
  spdlog::debug("a connection failed: {}", words(exception));
}

}  // namespace trainfs::mds
