// The RPC edge of TierService; see tiers.capnp.
#include <kj/debug.h>

#include <utility>

#include "mds/maintenance/tiers/tier_service.h"
#include "mds/replica/net/wire.h"
#include "mds/server/rpc/admin/admin_rpc.h"
#include "mds/server/rpc/leader_rpc.h"
#include "mds/server/service/operations.h"
#include "tiering/tier_wire.h"

namespace trainfs::mds {
namespace {

class TierRpc final : public LeaderRpc<rpc::TierService> {
 public:
  TierRpc(LeadershipPtr leader, TierService& tiers, OstTable& osts, Operations& operations)
      : LeaderRpc(std::move(leader)), tiers_(tiers), osts_(osts), operations_(operations) {}

  kj::Promise<void> load(LoadContext context) override {
    const auto params = context.getParams();
    KJ_REQUIRE(params.getTiers().size() <= kPoolsMax, "too many pools");
    std::vector<PoolTier> tiers;
    for (const auto each : params.getTiers()) {
      const auto tier = tiering::tierFromNumber(each.getTier());
      // NOLINTNEXTLINE(bugprone-suspicious-semicolon): it is in the macro
      KJ_REQUIRE(tier.has_value(), "unknown tier (newer protocol version)");
      tiers.push_back({each.getPool().cStr(), *tier});
    }
    std::string rules(params.getRules().begin(), params.getRules().end());
    const auto refusal = co_await tiers_.load(std::move(tiers), std::move(rules));
    encodeRefusal(refusal, context.getResults());
  }

  kj::Promise<void> scan(ScanContext context) override {
    const auto page = co_await tiers_.scan({context.getParams().getAfter()});
    auto files = context.getResults().initFiles(page.files.size());
    for (size_t i = 0; i < page.files.size(); ++i) {
      tiering::encodeFacts(page.files[i], files[i]);
      if (context.getParams().getWithLayouts()) files[i].setLayout(bytes(page.layouts[i]));
    }
    context.getResults().setNext(page.next.value);
  }

  kj::Promise<void> paths(PathsContext context) override {
    const auto inodes = context.getParams().getInodes();
    KJ_REQUIRE(inodes.size() <= kInodesPerTierPage, "too many inodes");
    auto paths = context.getResults().initPaths(inodes.size());
    for (size_t i = 0; i < inodes.size(); ++i) {
      const auto page = co_await operations_.names({inodes[i]}, kRootInode, {});
      if (page && !page->names.empty()) paths.set(i, bytes(page->names.front().path));
    }
  }

  kj::Promise<void> state(StateContext context) override {
    auto out = context.getResults().initState();
    tiering::encodeState(tiers_.state(), out);
    out.setRules(bytes(osts_.config().tierRules));
    out.setHourMs(tiers_.hourMs());
    out.setDroppedReads(tiers_.droppedReads());
    return kj::READY_NOW;
  }

 private:
  TierService& tiers_;
  OstTable& osts_;
  Operations& operations_;
};

}  // namespace

capnp::Capability::Client makeTierService(LeadershipPtr leader, TierService& tiers, OstTable& osts,
                                          Operations& operations) {
  return rpc::TierService::Client(kj::heap<TierRpc>(std::move(leader), tiers, osts, operations));
}

}  // namespace trainfs::mds
