#include "mds/server/rpc/peers/chain_rpc.h"

#include <string>
#include <utility>

#include "mds/replica/net/wire.h"
#include "protocol/map_update.h"

namespace trainfs::mds {
namespace {

class ChainKeeperRpc final : public rpc::ChainKeeper::Server {
 public:
  ChainKeeperRpc(LeadershipPtr leader, OstTable& osts) : leader_(std::move(leader)), osts_(osts) {}

  kj::Promise<void> follow(FollowContext context) override {
    leader_->requireServing();
    return leader_->guard(runFollow(context));
  }
  kj::Promise<void> want(WantContext context) override {
    leader_->requireServing();
    const auto params = context.getParams();
    osts_.wantChains(std::string(text(params.getPool())), params.getCopies());
    return leader_->guard(kj::READY_NOW);
  }

 private:
  // The versions are those of this leader's cluster map.
  kj::Promise<void> runFollow(FollowContext context) {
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

  const LeadershipPtr leader_;
  OstTable& osts_;
};

}  // namespace

rpc::ChainKeeper::Client makeChainKeeper(LeadershipPtr leader, OstTable& osts) {
  return kj::heap<ChainKeeperRpc>(std::move(leader), osts);
}

}  // namespace trainfs::mds
