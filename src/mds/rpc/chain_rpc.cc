#include "mds/rpc/chain_rpc.h"

#include <string>
#include <utility>

#include "mds/net/wire.h"
#include "protocol/map_update.h"

namespace trainfs::mds {
namespace {

class ChainKeeperRpc final : public rpc::ChainKeeper::Server {
 public:
  explicit ChainKeeperRpc(std::shared_ptr<Core> core) : core_(std::move(core)) {}

  kj::Promise<void> follow(FollowContext context) override {
    core_->requireServing();
    return core_->guard(runFollow(context));
  }
  kj::Promise<void> want(WantContext context) override {
    core_->requireServing();
    const auto params = context.getParams();
    core_->osts.wantChains(std::string(text(params.getPool())), params.getCopies());
    return core_->guard(kj::READY_NOW);
  }

 private:
  // The versions are those of this leader's cluster map.
  kj::Promise<void> runFollow(FollowContext context) {
    const uint64_t known = context.getParams().getVersion();
    auto rows = core_->osts.history().chainsSince(known);
    while (known != 0 && rows.empty()) {
      co_await core_->osts.changed();
      rows = core_->osts.history().chainsSince(known);
    }
    auto results = context.getResults();
    results.setVersion(core_->osts.version());
    encodeChains(rows, results.initRows(rows.size()));
  }

  std::shared_ptr<Core> core_;
};

}  // namespace

rpc::ChainKeeper::Client makeChainKeeper(std::shared_ptr<Core> core) {
  return kj::heap<ChainKeeperRpc>(std::move(core));
}

}  // namespace trainfs::mds
