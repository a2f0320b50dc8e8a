#include <kj/debug.h>

#include <memory>
#include <set>
#include <utility>

#include "manager.capnp.h"
#include "mds/manager/inode_scan.h"
#include "mds/manager/manager_service.h"
#include "mds/namespace/inodes.h"
#include "mds/rpc/policy_rpc.h"
#include "mds/service/core.h"
#include "protocol/manager_wire.h"

namespace trainfs::mds {
namespace {

class ManagerRpc final : public rpc::ManagerService::Server {
 public:
  explicit ManagerRpc(std::shared_ptr<Core> core) : core_(std::move(core)) {}
  ~ManagerRpc() { core_->manager->disconnected(this); }

  kj::Promise<void> lead(LeadContext context) override {
    requireMdt0();
    return core_->guard(runLead(context));
  }

  kj::Promise<void> status(StatusContext context) override {
    requireMdt0();
    encodeManagerStatus(core_->manager->status(), context.getResults().initStatus());
    return core_->guard(kj::READY_NOW);
  }

  kj::Promise<void> startRebalance(StartRebalanceContext context) override {
    requireMdt0();
    return core_->guard(runStartRebalance(context));
  }

  kj::Promise<void> endRebalance(EndRebalanceContext context) override {
    requireMdt0();
    return core_->guard(runEndRebalance(context));
  }

  kj::Promise<void> scanFiles(ScanFilesContext context) override {
    core_->requireServing();
    const auto params = context.getParams();
    KJ_REQUIRE(params.getOsts().size() <= kSingleOstChains, "too many OSTs");
    std::set<uint32_t> osts;
    for (const uint32_t ost : params.getOsts()) osts.insert(ost);
    encodeStep(scanInodesOnOsts(*core_->store().snapshot(), {params.getAfter()}, osts,
                                params.getSumChains()),
               context.getResults());
    return core_->guard(kj::READY_NOW);
  }

  kj::Promise<void> awaitGarbage(AwaitGarbageContext context) override {
    core_->requireServing();
    context.getResults().setNeedsCheckpoint(
        !keysOf(*core_->store().snapshot(), kReplacedPrefix, 1).empty());
    return core_->guard(core_->manager->awaitGarbage().then(
        [context](bool done) mutable { context.getResults().setDone(done); }));
  }

  kj::Promise<void> awaitSpace(AwaitSpaceContext /*context*/) override {
    core_->requireServing();
    return core_->guard(core_->manager->awaitSpace());
  }

 private:
  void requireMdt0() const {
    core_->requireServing();
    KJ_REQUIRE(core_->mdtIndex == 0, "this server does not serve MDT0000");
  }

  kj::Promise<void> runLead(LeadContext context) {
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
    const bool active = co_await core_->manager->lead(std::move(claim));
    auto results = context.getResults();
    results.setActive(active);
    results.setLeaseMilliseconds(kManagerLease / kj::MILLISECONDS);
    results.setConfigVersion(core_->osts.config().version);
    results.setFeatureLevel(core_->osts.map().featureLevel);
  }

  kj::Promise<void> runStartRebalance(StartRebalanceContext context) {
    const auto params = context.getParams();
    RebalanceJob wanted{.pool = decodeStatusText(params.getPool()),
                        .thresholdPercent = params.getThresholdPercent(),
                        .automatic = params.getAutomatic()};
    const auto refusal = co_await core_->manager->startRebalance(std::move(wanted));
    auto results = context.getResults();
    results.setError(refusal.error);
    results.setMessage(refusal.message);
    encodeRebalanceJob(core_->manager->status().rebalance, results.initJob());
  }

  kj::Promise<void> runEndRebalance(EndRebalanceContext context) {
    const auto refusal =
        co_await core_->manager->endRebalance(decodeRebalanceJob(context.getParams().getJob()));
    context.getResults().setError(refusal.error);
    context.getResults().setMessage(refusal.message);
  }

  static void encodeStep(const InodeScanStep& step, ScanFilesResults::Builder out) {
    auto files = out.initFiles(step.files.size());
    for (size_t i = 0; i < step.files.size(); ++i) {
      const auto& file = step.files[i];
      files[i].setInode(file.inode.value);
      files[i].setSizeBytes(file.sizeBytes);
      files[i].setUsedBytes(file.usedBytes);
      files[i].setLayout(
          kj::arrayPtr(file.layoutRecord.data(), file.layoutRecord.size()).asBytes());
    }
    auto chains = out.initChains(step.chainBytes.size());
    size_t next = 0;
    for (const auto& [chain, bytes] : step.chainBytes) {
      chains[next].setChain(chain);
      chains[next++].setBytes(bytes);
    }
    out.setLast(step.last.value);
  }

  const std::shared_ptr<Core> core_;
};

}  // namespace

capnp::Capability::Client makeManagerService(std::shared_ptr<Core> core) {
  return rpc::ManagerService::Client(kj::heap<ManagerRpc>(std::move(core)));
}

}  // namespace trainfs::mds
