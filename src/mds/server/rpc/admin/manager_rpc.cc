#include <kj/debug.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "manager.capnp.h"
#include "mds/cluster/chains/table.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/maintenance/buckets/bucket_service.h"
#include "mds/maintenance/manager/inode_scan.h"
#include "mds/maintenance/manager/manager_service.h"
#include "mds/readers/touch.h"
#include "mds/replica/net/wire.h"
#include "mds/server/rpc/admin/admin_rpc.h"
#include "mds/server/rpc/leader_rpc.h"
#include "mds/state/namespace/inodes.h"
#include "protocol/manager_wire.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::mds {
namespace {

class ManagerRpc final : public LeaderRpc<rpc::ManagerService> {
 public:
  ManagerRpc(LeadershipPtr leader, ManagerService& manager, OstTable& osts, BucketService& buckets)
      : LeaderRpc(std::move(leader)), manager_(manager), osts_(osts), buckets_(buckets) {}
  ~ManagerRpc() { manager_.disconnected(this); }

  kj::Promise<void> lead(LeadContext context) override {
    requireMdt0();
    const auto params = context.getParams();
    ManagerService::Claim claim{.connection = this,
                                .id = params.getId(),
                                .name = decodeStatusText(params.getName()),
                                .wasActive = params.getWasActive(),
                                .configVersion = params.getConfigVersion(),
                                .wait = params.getWaitMilliseconds() * kj::MILLISECONDS,
                                .activities = decodeActivities(params.getActivities()),
                                .progress = decodeRebalanceJob(params.getRebalance())};
    KJ_REQUIRE(!claim.name.empty(), "the manager has no name");
    const bool active = co_await manager_.lead(std::move(claim));
    auto results = context.getResults();
    results.setActive(active);
    results.setLeaseMilliseconds(kManagerLease / kj::MILLISECONDS);
    results.setConfigVersion(osts_.config().version);
    results.setFeatureLevel(osts_.map().featureLevel);
  }

  kj::Promise<void> status(StatusContext context) override {
    requireMdt0();
    const auto asked = context.getParams().getChains();
    KJ_REQUIRE(asked.size() <= chains::kChainsMax, "too many chains");
    std::vector<uint32_t> moving;
    for (const uint32_t id : asked)
      if (const ChainRow* row = osts_.chain({id});
          row != nullptr && std::ranges::any_of(row->members, &ChainMember::leaving))
        moving.push_back(id);
    auto results = context.getResults();
    encodeManagerStatus(manager_.status(), results.initStatus());
    results.setMoving(kj::arrayPtr(std::as_const(moving).data(), moving.size()));
    results.setListsMoving(true);
    return kj::READY_NOW;
  }

  kj::Promise<void> startRebalance(StartRebalanceContext context) override {
    requireMdt0();
    const auto params = context.getParams();
    RebalanceJob wanted{.pool = decodeStatusText(params.getPool()),
                        .thresholdPercent = params.getThresholdPercent(),
                        .automatic = params.getAutomatic()};
    const auto refusal = co_await manager_.startRebalance(std::move(wanted));
    auto results = context.getResults();
    encodeRefusal(refusal, results);
    encodeRebalanceJob(manager_.status().rebalance, results.initJob());
  }

  kj::Promise<void> endRebalance(EndRebalanceContext context) override {
    requireMdt0();
    return reply(context, manager_.endRebalance(decodeRebalanceJob(context.getParams().getJob())));
  }

  kj::Promise<void> scanFiles(ScanFilesContext context) override {
    const auto params = context.getParams();
    KJ_REQUIRE(params.getOsts().size() <= kSingleOstChains, "too many OSTs");
    std::set<uint32_t> osts;
    for (const uint32_t ost : params.getOsts()) osts.insert(ost);
    auto scan = [after = InodeId{params.getAfter()}, osts = std::move(osts),
                 sumChains = params.getSumChains()](const View& view) {
      return scanInodesOnOsts(view, after, osts, sumChains);
    };
    const auto step = co_await leader_->readers.scan(std::move(scan));
    encodeStep(step, context.getResults());
  }

  kj::Promise<void> awaitGarbage(AwaitGarbageContext context) override {
    context.getResults().setNeedsCheckpoint(
        !keysOf(*leader_->store.snapshot(), kReplacedPrefix, 1).empty());
    return manager_.awaitGarbage().then(
        [context](bool done) mutable { context.getResults().setDone(done); });
  }

  kj::Promise<void> awaitSpace(AwaitSpaceContext /*context*/) override {
    return manager_.awaitSpace();
  }

  kj::Promise<void> bucketStatus(BucketStatusContext context) override {
    const auto asked = context.getParams().getDirectories();
    KJ_REQUIRE(asked.size() <= kBucketLinksMax, "too many directories");
    std::vector<InodeId> directories;
    for (const uint64_t directory : asked) directories.push_back({directory});
    if (auto pages = leader_->readers.prefetch(touchInodes, directories)) co_await *pages;
    std::vector<uint64_t> removed;
    for (const InodeId directory : directories)
      if (!loadLinkedDirectory(*leader_->store.snapshot(), directory))
        removed.push_back(directory.value);
    capnp::MallocMessageBuilder reply;
    buckets_.describe(reply.initRoot<rpc::bucket::Reply>());
    context.getResults().setReply(bytes(encodeBucketMessage(reply)));
    context.getResults().setRemoved(kj::arrayPtr(std::as_const(removed).data(), removed.size()));
  }

 private:
  void requireMdt0() const {
    KJ_REQUIRE(leader_->mdtIndex == 0, "this server does not serve MDT0000");
  }

  static void encodeStep(const InodeScanStep& step, ScanFilesResults::Builder out) {
    auto files = out.initFiles(step.files.size());
    for (size_t i = 0; i < step.files.size(); ++i) {
      const auto& file = step.files[i];
      files[i].setInode(file.inode.value);
      files[i].setSizeBytes(file.sizeBytes);
      files[i].setUsedBytes(file.usedBytes);
      files[i].setLayout(bytes(file.layoutRecord));
    }
    auto chains = out.initChains(step.chainBytes.size());
    size_t next = 0;
    for (const auto& [chain, bytes] : step.chainBytes) {
      chains[next].setChain(chain);
      chains[next++].setBytes(bytes);
    }
    out.setLast(step.last.value);
  }

  ManagerService& manager_;
  OstTable& osts_;
  BucketService& buckets_;
};

}  // namespace

capnp::Capability::Client makeManagerService(LeadershipPtr leader, ManagerService& manager,
                                             OstTable& osts, BucketService& buckets) {
  return rpc::ManagerService::Client(
      kj::heap<ManagerRpc>(std::move(leader), manager, osts, buckets));
}

}  // namespace trainfs::mds
