#include "mds/rpc/config_rpc.h"

#include <kj/debug.h>

#include <algorithm>

#include "activity/limit_rules.h"
#include "backup/status.h"
#include "mds/net/wire.h"
#include "mds/replication/replication_admin.h"
#include "protocol/config_wire.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

PoolChange decodePoolChange(rpc::PoolChange in) {
  KJ_REQUIRE(in <= rpc::PoolChange::DESTROY, "unknown pool operation (newer protocol version)");
  return static_cast<PoolChange>(in);
}

FeatureLevel levelOfParameter(const std::string& name) {
  for (const auto& kind : {kAutoRebalance, kRebalanceThreshold, kMoveRate, kHeat, kHeatHour})
    if (name == kind.name) return kLevelRelocation;
  return kLevelReplication;
}

class ConfigRpc final : public rpc::ConfigKeeper::Server {
 public:
  explicit ConfigRpc(std::shared_ptr<Core> core) : core_(std::move(core)) {}
  ~ConfigRpc() { core_->config.gone(this); }

  kj::Promise<void> changePool(ChangePoolContext context) override {
    return core_->guard(runChangePool(context));
  }
  kj::Promise<void> setParameter(SetParameterContext context) override {
    return core_->guard(runSetParameter(context));
  }
  kj::Promise<void> follow(FollowContext context) override {
    return core_->guard(runFollow(context));
  }
  kj::Promise<void> setPoolCopies(SetPoolCopiesContext context) override {
    return core_->guard(runSetPoolCopies(context));
  }

 private:
  static void answerWith(const Refusal& refusal, auto& context) {
    context.getResults().setError(refusal.error);
    context.getResults().setMessage(refusal.message.c_str());
  }

  kj::Promise<void> runChangePool(ChangePoolContext context) {
    core_->requireServing();
    auto params = context.getParams();
    std::string name(text(params.getPool()));
    auto change = decodePoolChange(params.getChange());
    std::vector<uint32_t> osts;
    for (uint32_t ost : params.getOsts()) osts.push_back(ost);
    auto isMissing = [&](uint32_t ost) {
      return core_->osts.find(ost) == nullptr || core_->osts.config().isRemoved(ost);
    };
    if (auto missing = std::ranges::find_if(osts, isMissing); missing != osts.end())
      co_return answerWith({ENOENT, "there is no " + ostName(core_->fsname, *missing)}, context);
    auto refusal = co_await core_->config.change(
        [&](ClusterConfig& config) { return mds::changePool(config, name, change, osts); });
    if (refusal.error == 0) spdlog::info("pool {} changed", name);
    answerWith(refusal, context);
  }

  kj::Promise<void> runSetParameter(SetParameterContext context) {
    core_->requireServing();
    auto params = context.getParams();
    std::string name(text(params.getName()));
    std::optional<uint64_t> value;
    if (!params.getIsDefault()) value = params.getValue();
    if (value && isReplicationParameter(name)) {
      auto tooLow = checkFeatureLevel(core_->osts, levelOfParameter(name), "parameter " + name);
      if (tooLow.error != 0) co_return answerWith(tooLow, context);
    }
    auto refusal = co_await core_->config.change([&](ClusterConfig& config) -> Refusal {
      const bool isStatus = backup::isStatusParameter(name);
      if (!isStatus && !activity::isLimitParameter(name))
        return mds::setParameter(config, name, value);
      std::string wrong;
      if (value)
        wrong = isStatus ? backup::checkStatusParameter(config, name)
                         : activity::checkLimitParameter(config, name, *value);
      if (!wrong.empty()) return {EINVAL, std::move(wrong)};
      storeParameter(config, name, value);
      return {};
    });
    if (refusal.error == 0)
      spdlog::info("parameter {} set to {}", name, value ? std::to_string(*value) : "the default");
    answerWith(refusal, context);
  }

  kj::Promise<void> runSetPoolCopies(SetPoolCopiesContext context) {
    core_->requireServing();
    std::string name(text(context.getParams().getPool()));
    const uint8_t copies = context.getParams().getCopies();
    auto refusal = co_await changePoolCopies(core_->osts, core_->config, name, copies);
    if (refusal.error == 0)
      spdlog::info("copies of pool {} set to {}", name,
                   copies != 0 ? std::to_string(copies) : "the default");
    answerWith(refusal, context);
  }

  kj::Promise<void> runFollow(FollowContext context) {
    core_->requireServing();
    auto known = context.getParams().getVersion();
    core_->config.followed(this, known);
    while (core_->osts.config().version == known) co_await core_->osts.changed();
    encodeConfig(core_->osts.config(), context.getResults().initConfig());
    context.getResults().getConfig().setTierRules(bytes(core_->osts.config().tierRules));
  }

  std::shared_ptr<Core> core_;
};

}  // namespace

rpc::ConfigKeeper::Client makeConfigRpc(std::shared_ptr<Core> core) {
  return kj::heap<ConfigRpc>(std::move(core));
}

}  // namespace trainfs::mds
