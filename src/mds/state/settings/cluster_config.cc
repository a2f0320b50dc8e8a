#include "mds/state/settings/cluster_config.h"

#include <kj/debug.h>

#include <algorithm>
#include <iterator>

#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"
#include "mds/state/model/records.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

// Version 2 adds the lost targets, version 3 the copies of pools and the OSTs in maintenance,
// and version 4 draining, tiers and jobs. A record has the lowest version that can hold it.
constexpr uint8_t kConfigVersion = 4;
constexpr size_t kParameterNameBytesMax = 255;

// To `setstripe -p`.
constexpr const char* kNoPool[] = {"inherit", "ignore", "none"};

uint8_t recordVersionOf(const ClusterConfig& config) {
  if (!config.draining.empty() || !config.removed.empty() || !config.tiers.empty() ||
      !config.tierRules.empty() || !config.managerJobs.empty())
    return 4;
  const auto hasCopies = [](const Pool& pool) { return pool.copies != 0; };
  if (!config.maintenance.empty() || std::ranges::any_of(config.pools, hasCopies)) return 3;
  return config.lostTargets.empty() ? 1 : 2;
}

void configFields(auto& codec, auto& config) {
  const auto osts = [&](auto& list, size_t most) {
    codec.list(list, most, [&](auto& ost) { codec(ost); });
  };
  codec(config.version);
  codec.list(config.pools, kPoolsMax, [&](auto& pool) {
    codec.text(pool.name, kPoolNameBytesMax);
    osts(pool.osts, kPoolMembersMax);
  });
  codec.list(config.parameters, kParametersMax, [&](auto& parameter) {
    codec.text(parameter.name, kParameterNameBytesMax);
    codec(parameter.value);
  });
  if (codec.version() < 2) return;
  codec.list(config.lostTargets, kLostTargetsMax, [&](auto& target) {
    codec(target.index);
    codec.text(target.uuid, kOstTextBytesMax);
  });
  if (codec.version() < 3) return;
  for (auto& pool : config.pools) {
    codec(pool.copies);
    codec.require(pool.copies <= kCopiesMax);
  }
  osts(config.maintenance, kSingleOstChains);
  if (codec.version() < 4) return;
  osts(config.draining, kSingleOstChains);
  osts(config.removed, kSingleOstChains);
  codec.list(config.tiers, kPoolsMax, [&](auto& each) {
    codec.text(each.pool, kPoolNameBytesMax);
    codec(each.tier);
    codec.require(each.tier >= Tier::kHot && each.tier <= Tier::kCold);
  });
  codec.text(config.tierRules, kTierRulesBytesMax);
  codec.text(config.managerJobs, kManagerJobsBytesMax);
}

// What is in a sorted list under that name, or would come after it.
auto placeOf(auto& list, const std::string& name) {
  using Entry = std::remove_reference_t<decltype(list)>::value_type;
  return std::ranges::lower_bound(list, name, {}, &Entry::name);
}

size_t membersOf(const ClusterConfig& config) {
  size_t members = 0;
  for (auto& pool : config.pools) members += pool.osts.size();
  return members;
}

Refusal checkOneTierEach(const ClusterConfig& config, const std::string& pool,
                         const std::vector<uint32_t>& osts) {
  const auto own = std::ranges::find(config.tiers, pool, &PoolTier::pool);
  if (own == config.tiers.end()) return {};
  for (auto& other : config.tiers) {
    const auto found = placeOf(config.pools, other.pool);
    if (other.tier == own->tier || found == config.pools.end()) continue;
    if (auto shared = std::ranges::find_first_of(osts, found->osts); shared != osts.end())
      return {EINVAL, "OST " + std::to_string(*shared) + " is in pool '" + other.pool +
                          "', which has another tier; remove it from that pool first"};
  }
  return {};
}

Refusal add(ClusterConfig& config, Pool& pool, const std::vector<uint32_t>& osts) {
  if (auto refusal = checkOneTierEach(config, pool.name, osts); refusal.error != 0) return refusal;
  std::vector<uint32_t> all;
  std::ranges::set_union(pool.osts, osts, std::back_inserter(all));
  size_t added = all.size() - pool.osts.size();
  if (added == 0) return {EEXIST, "pool '" + pool.name + "' already contains these OSTs"};
  if (membersOf(config) + added > kPoolMembersMax)
    return {E2BIG, "too many OSTs in all pools combined"};
  pool.osts = std::move(all);
  return {};
}

Refusal remove(Pool& pool, const std::vector<uint32_t>& osts) {
  std::vector<uint32_t> left;
  std::ranges::set_difference(pool.osts, osts, std::back_inserter(left));
  if (left.size() == pool.osts.size())
    return {ENOENT, "pool '" + pool.name + "' contains none of these OSTs"};
  pool.osts = std::move(left);
  return {};
}

}  // namespace

std::string encodeClusterConfig(const ClusterConfig& config) {
  RecordEncoder encoder(recordVersionOf(config));
  configFields(encoder, config);
  return encoder.take();
}

ClusterConfig decodeClusterConfig(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  const auto version = decoder.version();
  KJ_REQUIRE(version <= kConfigVersion,
             "the cluster configuration has a newer version than this program supports", version,
             kConfigVersion);
  ClusterConfig config;
  configFields(decoder, config);
  KJ_REQUIRE(version == recordVersionOf(config) && decoder.finished(),
             "corrupt cluster configuration", bytes.size());
  return config;
}

ClusterConfig clusterConfig(const View& view) {
  auto record = view.get(kClusterConfigKey);
  return record ? decodeClusterConfig(*record) : ClusterConfig();
}

Refusal changePool(ClusterConfig& config, const std::string& name, PoolChange change,
                   const std::vector<uint32_t>& osts) {
  auto place = placeOf(config.pools, name);
  bool isThere = place != config.pools.end() && place->name == name;
  if (change == PoolChange::kMake) {
    if (name.empty()) return {EINVAL, "the pool name is empty"};
    if (std::ranges::find(kNoPool, name) != std::end(kNoPool))
      return {EINVAL, "'" + name + "' is a reserved name that means no pool"};
    if (auto wrong = striping::checkPoolName(name); !wrong.empty()) return {EINVAL, wrong};
    if (isThere) return {EEXIST, "pool '" + name + "' already exists"};
    if (config.pools.size() >= kPoolsMax) return {E2BIG, "too many pools"};
    config.pools.insert(place, {.name = name, .osts = {}});
    return {};
  }
  if (!isThere) return {ENOENT, "pool '" + name + "' does not exist"};
  if (change == PoolChange::kDestroy) {
    if (!place->osts.empty())
      return {ENOTEMPTY, "pool '" + name + "' is not empty; remove its OSTs first"};
    if (std::ranges::count(config.tiers, name, &PoolTier::pool) != 0)
      return {EBUSY, "pool '" + name + "' has a tier; first load tier rules without it, or run " +
                         "`tfs tier clear`"};
    config.pools.erase(place);
    return {};
  }
  auto sorted = osts;
  std::ranges::sort(sorted);
  sorted.erase(std::unique(sorted.begin(), sorted.end()), sorted.end());
  return change == PoolChange::kAdd ? add(config, *place, sorted) : remove(*place, sorted);
}

bool isReplicationParameter(const std::string& name) {
  return name != kEvictAfter.name && name != kQosThreshold.name && name != kReservedPort.name &&
         std::ranges::any_of(kParameterKinds, [&](auto& kind) { return kind.name == name; });
}

Refusal setParameter(ClusterConfig& config, const std::string& name,
                     std::optional<uint64_t> value) {
  auto kind = std::ranges::find_if(kParameterKinds, [&](auto& each) { return each.name == name; });
  if (kind == std::end(kParameterKinds)) return {ENOENT, "unknown parameter '" + name + "'"};
  if (value && (*value < kind->least || *value > kind->most))
    return {ERANGE,
            name + " must be " + std::to_string(kind->least) + " to " + std::to_string(kind->most)};
  storeParameter(config, name, value);
  return {};
}

void storeParameter(ClusterConfig& config, const std::string& name, std::optional<uint64_t> value) {
  auto place = placeOf(config.parameters, name);
  bool isThere = place != config.parameters.end() && place->name == name;
  if (isThere) config.parameters.erase(place);
  if (value) config.parameters.insert(placeOf(config.parameters, name), {name, *value});
}

}  // namespace trainfs::mds
