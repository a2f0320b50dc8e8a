#include "mds/cluster/services/config_service.h"

#include <kj/debug.h>

#include <algorithm>
#include <cstring>

#include "protocol/config_wire.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kFollowersMax = 5 * kj::SECONDS;

}  // namespace

// Returns an errno.
kj::Promise<int> ConfigService::store(const ClusterConfig& config) {
  auto outcome = co_await commands_.run(ConfigureOp{encodeClusterConfig(config)});
  osts_.setConfig(clusterConfig(*store_.snapshot()));
  co_return outcome.error;
}

kj::Promise<Refusal> ConfigService::change(Make make) {
  for (;;) {
    auto config = osts_.config();
    if (auto refusal = make(config); refusal.error != 0) co_return refusal;
    ++config.version;
    int error = co_await store(config);
    if (error == EAGAIN) continue;
    if (error != 0) co_return Refusal{error, std::strerror(error)};
    co_await othersHave(config.version);
    co_return Refusal{};
  }
}

kj::Promise<void> ConfigService::othersHave(uint64_t version) {
  const auto deadline = timer_.now() + kFollowersMax;
  auto isBehind = [&](auto& follower) { return follower.second < version; };
  while (followers_.size() < mdts_.countMayServe() || std::ranges::any_of(followers_, isBehind)) {
    if (timer_.now() >= deadline) {
      spdlog::warn("an MDT has not confirmed the new configuration; it gets it when it reconnects");
      break;
    }
    co_await followersChanged_.wait().exclusiveJoin(timer_.atTime(deadline));
  }
}

void ConfigService::followed(const void* follower, uint64_t version) {
  followers_[follower] = version;
  followersChanged_.notify();
}

void ConfigService::gone(const void* follower) {
  if (followers_.erase(follower) != 0) followersChanged_.notify();
}

kj::Promise<void> ConfigService::follow(rpc::Mds::Client mdt0) {
  auto answer = co_await mdt0.configRequest().send();
  KJ_REQUIRE(answer.getError() == 0, "cannot get the cluster configuration from MDT0000",
             answer.getError());
  auto keeper = answer.getKeeper();
  for (;;) {
    auto request = keeper.followRequest();
    request.setVersion(osts_.config().version);
    auto news = co_await request.send();
    int error = co_await store(decodeConfig(news.getConfig()));
    KJ_REQUIRE(error == 0, "cannot store the cluster configuration", error);
  }
}

}  // namespace trainfs::mds
