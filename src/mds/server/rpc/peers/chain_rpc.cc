// ChainKeeper (oss.capnp): how the other MDTs get the chain table from MDT0.
#include <string>
#include <utility>

#include "mds/replica/net/wire.h"
#include "mds/server/rpc/leader_rpc.h"
#include "mds/server/rpc/peers/peer_rpc.h"
#include "protocol/map_update.h"

namespace trainfs::mds {
namespace {

class ChainKeeperRpc final : public LeaderRpc<rpc::ChainKeeper> {
 public:
  ChainKeeperRpc(LeadershipPtr leader, OstTable& osts)
      : LeaderRpc(std::move(leader)), osts_(osts) {}

  // The versions are those of this leader's cluster map.
  kj::Promise<void> follow(FollowContext context) override {
    const uint64_t known = context.getParams().getVersion();
    auto rows = osts_.history().chainsSince(known);
    while (known != 0 && rows.empty()) {
      co_await osts_.changed();
      rows = osts_.history().chainsSince(known);
    }
    auto results = context.getResults();
    results.setVersion(osts_.version());
    encodeChains(rows, results.initRows(rows.size()));
  }

  kj::Promise<void> want(WantContext context) override {
    const auto params = context.getParams();
    osts_.wantChains(std::string(text(params.getPool())), params.getCopies());
    return kj::READY_NOW;
  }

 private:
  OstTable& osts_;
};

}  // namespace

rpc::ChainKeeper::Client makeChainKeeper(LeadershipPtr leader, OstTable& osts) {
  return kj::heap<ChainKeeperRpc>(std::move(leader), osts);
}

}  // namespace trainfs::mds
