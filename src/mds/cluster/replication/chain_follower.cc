#include "mds/cluster/replication/chain_follower.h"

#include <kj/debug.h>

#include <set>

#include "protocol/map_update.h"

namespace trainfs::mds {

namespace {

kj::Promise<void> followChainRows(OstTable& osts, rpc::ChainKeeper::Client keeper) {
  for (uint64_t version = 0;;) {
    auto request = keeper.followRequest();
    request.setVersion(version);
    const auto reply = co_await request.send();
    version = reply.getVersion();
    osts.setChains(decodeChains(reply.getRows()));
  }
}

// MDT0 forgets the wishes for a pool that is destroyed, so a new configuration repeats them.
kj::Promise<void> forwardWantedChains(OstTable& osts, rpc::ChainKeeper::Client keeper) {
  std::set<OstTable::ChainKind> sent;
  uint64_t configVersion = 0;
  for (;;) {
    while (sent == osts.wantedChains() && configVersion == osts.config().version)
      co_await osts.wantedChainsChanged().exclusiveJoin(osts.changed());
    sent = osts.wantedChains();
    configVersion = osts.config().version;
    for (const auto& kind : sent) {
      auto request = keeper.wantRequest();
      request.setPool(kind.first);
      request.setCopies(kind.second);
      co_await request.send();
    }
  }
}

}  // namespace

// An older MDT0 does not know the call, but then there are no chains either.
kj::Promise<void> followChains(OstTable& osts, rpc::Mds::Client mdt0) {
  while (osts.map().featureLevel < kLevelReplication) co_await osts.changed();
  auto reply = co_await mdt0.chainKeeperRequest().send();
  KJ_REQUIRE(reply.getError() == 0, "cannot get the chain table from MDT0000", reply.getError());
  auto keeper = reply.getKeeper();
  co_await followChainRows(osts, keeper).exclusiveJoin(forwardWantedChains(osts, keeper));
}

}  // namespace trainfs::mds
