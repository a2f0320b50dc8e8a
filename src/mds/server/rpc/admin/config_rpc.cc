#include <kj/debug.h>

#include <algorithm>
#include <ctime>

#include "activity/alert_parameters.h"
#include "activity/limit_rules.h"
#include "backup_formats/snapshot_schedules.h"
#include "backup_formats/status.h"
#include "mds/cluster/replication/replication_admin.h"
#include "mds/replica/net/wire.h"
#include "mds/server/rpc/admin/admin_rpc.h"
#include "mds/server/rpc/leader_rpc.h"
#include "protocol/config_wire.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

PoolChange decodePoolChange(rpc::PoolChange in) {
  KJ_REQUIRE(in <= rpc::PoolChange::DESTROY, "unknown pool operation (newer protocol version)");
  return static_cast<PoolChange>(in);
}

FeatureLevel levelOfParameter(const std::string& name) {
  if (backup::isScheduleParameter(name)) return kLevelOwnedSnapshots;
  if (backup::needsLevelBackups(name)) return kLevelBackups;
  if (name == kWriteBehind.name) return kLevelWriteBehind;
  if (name == kQueuedRenames.name) return kLevelSmallFiles;
  if (name == kTrash.name || name == kTrashMinAge.name) return kLevelTrash;
  if (name == kParityAfter.name) return kLevelParity;
  if (name == kBucketPrefetch.name) return kLevelSafeBuckets;
  for (const auto& kind : {kAutoRebalance, kRebalanceThreshold, kMoveRate, kHeat, kHeatHour})
    if (name == kind.name) return kLevelRelocation;
  return kLevelReplication;
}

class ConfigRpc final : public LeaderRpc<rpc::ConfigKeeper> {
 public:
  ConfigRpc(LeadershipPtr leader, OstTable& osts, ConfigService& config)
      : LeaderRpc(std::move(leader)), osts_(osts), config_(config) {}
  ~ConfigRpc() { config_.gone(this); }

  kj::Promise<void> changePool(ChangePoolContext context) override {
    auto params = context.getParams();
    std::string name(text(params.getPool()));
    auto change = decodePoolChange(params.getChange());
    std::vector<uint32_t> osts;
    for (uint32_t ost : params.getOsts()) osts.push_back(ost);
    auto isMissing = [&](uint32_t ost) {
      return osts_.find(ost) == nullptr || osts_.config().isRemoved(ost);
    };
    if (auto missing = std::ranges::find_if(osts, isMissing); missing != osts.end())
      co_return encodeRefusal(Refusal{ENOENT, "there is no " + ostName(leader_->fsname, *missing)},
                              context.getResults());
    auto refusal = co_await config_.change(
        [&](ClusterConfig& config) { return mds::changePool(config, name, change, osts); });
    if (refusal.error == 0) spdlog::info("pool {} changed", name);
    encodeRefusal(refusal, context.getResults());
  }

  kj::Promise<void> setParameter(SetParameterContext context) override {
    auto params = context.getParams();
    std::string name(text(params.getName()));
    std::optional<uint64_t> value;
    if (!params.getIsDefault()) value = params.getValue();
    const bool isSchedule = backup::isScheduleParameter(name);
    if (value && (isSchedule || backup::needsLevelBackups(name) || isReplicationParameter(name))) {
      auto tooLow = checkFeatureLevel(osts_, levelOfParameter(name), "parameter " + name);
      if (tooLow.error != 0) co_return encodeRefusal(tooLow, context.getResults());
    }
    auto refusal = co_await config_.change([&](ClusterConfig& config) -> Refusal {
      if (isSchedule) {
        auto wrong = backup::changeScheduleParameter(config, name, value, std::time(nullptr));
        return wrong.empty() ? Refusal{} : Refusal{EINVAL, std::move(wrong)};
      }
      const bool isStatus = backup::isStatusParameter(name);
      const bool isAlert = activity::isAlertParameter(name);
      if (!isStatus && !isAlert && !activity::isLimitParameter(name))
        return mds::setParameter(config, name, value);
      std::string wrong;
      if (value && isAlert)
        wrong = activity::checkAlertParameter(config, name);
      else if (value)
        wrong = isStatus ? backup::checkStatusParameter(config, name)
                         : activity::checkLimitParameter(config, name, *value);
      if (!wrong.empty()) return {EINVAL, std::move(wrong)};
      storeParameter(config, name, value);
      return {};
    });
    if (refusal.error == 0)
      spdlog::info("parameter {} set to {}", name, value ? std::to_string(*value) : "the default");
    encodeRefusal(refusal, context.getResults());
  }

  kj::Promise<void> follow(FollowContext context) override {
    auto known = context.getParams().getVersion();
    config_.followed(this, known);
    while (osts_.config().version == known) co_await osts_.changed();
    encodeConfig(osts_.config(), context.getResults().initConfig());
    context.getResults().getConfig().setTierRules(bytes(osts_.config().tierRules));
  }

  kj::Promise<void> setPoolCopies(SetPoolCopiesContext context) override {
    std::string name(text(context.getParams().getPool()));
    const uint8_t copies = context.getParams().getCopies();
    auto refusal = co_await changePoolCopies(osts_, config_, name, copies);
    if (refusal.error == 0)
      spdlog::info("copies of pool {} set to {}", name,
                   copies != 0 ? std::to_string(copies) : "the default");
    encodeRefusal(refusal, context.getResults());
  }

 private:
  OstTable& osts_;
  ConfigService& config_;
};

}  // namespace

rpc::ConfigKeeper::Client makeConfigRpc(LeadershipPtr leader, OstTable& osts,
                                        ConfigService& config) {
  return kj::heap<ConfigRpc>(std::move(leader), osts, config);
}

}  // namespace trainfs::mds
