#include "mds/server/service/level_service.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

std::string supportsOnly(FeatureLevel highest, const char* remedy) {
  return fmt::format("supports only feature level {}; {}", highest, remedy);
}

UpgradeBlocker olderReplica(const std::string& address, FeatureLevel highest) {
  return {"replica", address, supportsOnly(highest, "restart this MDS with the new program")};
}

}  // namespace

LevelService::LevelService(const Parts& parts)
    : parts_(parts),
      fsname_(fsname(*parts.store.snapshot())),
      mdt_(mdtIndex(*parts.store.snapshot())),
      stored_(featureLevels(*parts.store.snapshot())),
      required_(stored_.floor) {}

// ---- programs that join ----

std::string LevelService::refusal(FeatureLevel highest) const {
  if (highest >= required_) return {};
  return fmt::format("the file system requires feature level {}, but this program {}", required_,
                     supportsOnly(highest, "upgrade trainfs on its node"));
}

LevelService::Joining::Joining(LevelService& service, FeatureLevel highest)
    : count_(service.joining_[std::min(highest, kFeatureLevelMax)]) {
  ++count_;
}

// ---- what blocks an upgrade ----

kj::Promise<LevelService::Probe> LevelService::probe(std::string address, uint16_t mdt) {
  Probe result{.address = address};
  try {
    co_await parts_.network.lookUp(address);
    auto connection = co_await connectToServer(parts_.network, address);
    if (connection->greeting.fsname == fsname_ && connection->greeting.mdtIndex == mdt)
      result.greeting = connection->greeting;
    else
      result.error = "the address belongs to a different target";
  } catch (const kj::Exception& exception) {
    result.error = words(exception);
  }
  co_return result;
}

kj::Promise<kj::Array<LevelService::Probe>> LevelService::probeAll(
    const std::vector<std::string>& addresses, uint16_t mdt) {
  auto probes = kj::heapArrayBuilder<kj::Promise<Probe>>(addresses.size());
  for (const auto& address : addresses) probes.add(probe(address, mdt));
  return kj::joinPromises(probes.finish());
}

kj::Promise<UpgradeBlockers> LevelService::examine(UpgradeRequest request, bool thenRequire) {
  UpgradeBlockers blockers;
  if (request.level <= required_) co_return blockers;
  const auto replicas = parts_.mdts.servers(mdt_);  // the leader, this server, is the first
  KJ_REQUIRE(!replicas.empty(), "this MDT has no replicas");
  if (request.level > kFeatureLevelMax) {
    blockers.push_back(olderReplica(replicas.front(), kFeatureLevelMax));
    co_return blockers;
  }
  const std::vector<std::string> followers(replicas.begin() + 1, replicas.end());
  const auto probes = co_await probeAll(followers, mdt_);

  // Nothing below may suspend: the result must still be true when required_ rises.
  for (const auto& follower : probes) {
    if (!follower.greeting)
      blockers.push_back(
          {"replica", follower.address,
           fmt::format("is unreachable ({}); start it with the new program, or remove it with "
                       "'tfs mds remove'",
                       follower.error)});
    else if (follower.greeting->highestLevel < request.level)
      blockers.push_back(olderReplica(follower.address, follower.greeting->highestLevel));
  }
  if (parts_.mdts.servers(mdt_) != replicas)
    blockers.push_back(
        {"replica", replicas.front(), "is changing the set of replicas; try again", true});
  addOstBlockers(request, blockers);
  addClientBlockers(request.level, blockers);
  if (thenRequire && blockers.empty()) required_ = std::max(required_, request.level);
  co_return blockers;
}

void LevelService::addOstBlockers(const UpgradeRequest& request, UpgradeBlockers& blockers) const {
  const auto now = parts_.network.timer.now();
  for (const auto& [index, ost] : parts_.osts.all()) {
    if (ost.lost) continue;
    const auto name = ostName(fsname_, index);
    const auto reported = ostLevels_.find(index);
    if (ost.active && reported != ostLevels_.end()) {
      if (reported->second < request.level)
        blockers.push_back(
            {"ost", name, supportsOnly(reported->second, "restart its OSS with the new program")});
    } else if (ost.active || ost.leaseUntil > now) {
      // An older OSS that has lost only the MDS can serve clients until then.
      blockers.push_back({"ost", name,
                          "has not registered again, and its lease has not expired; try again",
                          true});
    } else if (!request.allowDownOsts) {
      blockers.push_back(
          {"ost", name, "is down; start its OSS with the new program, or use --allow-down-osts"});
    }
  }
}

void LevelService::addClientBlockers(FeatureLevel level, UpgradeBlockers& blockers) const {
  for (const auto& session : parts_.sessions.all()) {
    if (session->ending) continue;  // it can never resume
    if (!session->highestLevel)
      blockers.push_back({"client", session->clientName,
                          "has not connected to this leader yet; wait until it does or is evicted",
                          true});
    else if (*session->highestLevel < level)
      blockers.push_back(
          {"client", session->clientName,
           supportsOnly(*session->highestLevel,
                        session->callback == nullptr
                            ? "it is disconnected, so wait until it is evicted"
                            : "unmount it, and mount it again with the new program")});
    else if (level >= kLevelKeys && !session->actor.key && !session->hasReservedPort &&
             parts_.osts.config().valueOf(kReservedPort, 1) != 0)
      blockers.push_back({"client", session->clientName,
                          "does not connect from a port below 1024; mount it as the node's real "
                          "root and without NAT, or first run 'tfs set_param reserved-port=0'"});
  }
  for (FeatureLevel older = 0; older < level; ++older)
    if (joining_[older] != 0)
      blockers.push_back({"client", "(connecting)",
                          supportsOnly(older, "try again to see which client or OST it is"), true});
}

// ---- the steps ----

kj::Promise<void> LevelService::commit(RaiseLevelOp op) {
  const auto outcome = co_await parts_.commands.run(op);
  KJ_REQUIRE(outcome.error == 0, "cannot store the feature level", outcome.error);
  const auto before = std::exchange(stored_, featureLevels(*parts_.store.snapshot()));
  if (stored_.floor != before.floor)
    spdlog::info("programs below feature level {} are refused from now on", stored_.floor);
  if (stored_.level != before.level) spdlog::info("feature level {} is active", stored_.level);
  parts_.osts.setFeatureLevel(stored_.level);
}

kj::Promise<UpgradeBlockers> LevelService::raiseFloor(UpgradeRequest request) {
  auto blockers = co_await examine(request, true);
  if (blockers.empty() && stored_.floor < request.level)
    co_await commit({.floor = request.level, .level = 0});
  co_return blockers;
}

// A floor is in the reply to hello once it is committed, so any replica of an MDT can confirm it.
// An MDT that registers after this check has passed the floor of MDT0, and follows by itself.
kj::Promise<UpgradeBlockers> LevelService::activate(FeatureLevel level) {
  UpgradeBlockers blockers;
  if (level <= stored_.level) co_return blockers;
  const auto mdts = parts_.mdts.addresses();
  for (const auto& mdt : mdts) {
    FeatureLevel floor = mdt.index == mdt_ ? stored_.floor : 0;
    if (mdt.index != mdt_) {
      const auto probes = co_await probeAll(mdt.servers, mdt.index);
      for (const auto& server : probes)
        if (server.greeting) floor = std::max(floor, server.greeting->floor);
    }
    if (floor < level)
      blockers.push_back({"mdt", fmt::format("{}-MDT{:04x}", fsname_, mdt.index),
                          "has not confirmed its floor to MDT0000; check that MDT0000 can reach it",
                          true});
  }
  if (blockers.empty()) co_await commit({.floor = level, .level = level});
  co_return blockers;
}

// MDT0 already refuses the older programs, so an OST that is down does not matter here.
kj::Promise<void> LevelService::run() {
  for (bool warned = false; mdt_ != 0;) {
    co_await parts_.mdts.learned();
    const FeatureLevel level = parts_.mdts.levelOfMdt0();
    if (level <= stored_.level) continue;
    const auto blockers = co_await raiseFloor({.level = level, .allowDownOsts = true});
    if (blockers.empty())
      co_await commit({.floor = level, .level = level});
    else if (!blockers.front().transient && !std::exchange(warned, true))
      spdlog::warn("cannot follow MDT0000 to feature level {} yet: {} {} {}", level,
                   blockers.front().kind, blockers.front().name, blockers.front().reason);
  }
}

}  // namespace trainfs::mds
