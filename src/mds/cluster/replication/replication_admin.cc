#include "mds/cluster/replication/replication_admin.h"

#include <algorithm>
#include <cerrno>
#include <set>
#include <utility>

#include "mds/state/model/records.h"
#include "protocol/group_rows.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

constexpr kj::Duration kStartScrubTimeout = 5 * kj::SECONDS;

Refusal noSuchOst(const OstTable& osts, uint32_t index) {
  return {ENOENT, fmt::format("there is no {}; 'tfs osts' lists the OSTs",
                              ostName(osts.map().fsname, index))};
}

Refusal checkPoolHasNodes(const OstTable& osts, const Pool& pool, uint8_t copies) {
  std::set<std::string> nodes;
  for (const uint32_t index : pool.osts)
    if (const Ost* ost = osts.find(index); ost != nullptr && !ost->lost)
      nodes.insert(nodeOf(ost->record));
  if (copies <= 1 || copies <= nodes.size() || osts.config().valueOf(kCopiesShareNodes, 0) != 0)
    return {};
  return {ERANGE, fmt::format("{0} copies need OSTs on {0} nodes, but pool '{1}' has OSTs on {2}; "
                              "add OSTs to the pool, or set the parameter {3} to 1",
                              copies, pool.name, nodes.size(), kCopiesShareNodes.name)};
}

// `maintenance` includes `ost`.
Refusal checkGroupsStayReadable(const OstTable& osts, const std::vector<uint32_t>& maintenance,
                                uint32_t ost) {
  const auto stays = [&](const ChainMember& member) {
    const Ost* known = osts.find(member.ost);
    return member.serves() && known != nullptr && known->active &&
           !std::ranges::binary_search(maintenance, member.ost);
  };
  for (const ChainRow& row : osts.map().chains) {
    if (!row.isGroup() || row.find(ost) == nullptr) continue;
    const FragmentSet left = fragmentsAmong(row.members, stays);
    if (areEnoughFor(row.id, left)) continue;
    std::string absent;
    for (const ChainMember& member : row.members)
      if (!stays(member) && member.ost != ost)
        absent += (absent.empty() ? "" : ", ") + std::to_string(member.ost);
    return {EBUSY, fmt::format("without {}, parity group {} would have {} fragments, and reads "
                               "need {}; first bring back the OSTs that are down, being rebuilt "
                               "or in maintenance: {}",
                               ostName(osts.map().fsname, ost), chainName(row.id), left.count(),
                               uint32_t{codeOf(row.id).data}, absent)};
  }
  return {};
}

kj::Promise<Refusal> startScrubOn(rpc::OssControl::Client control, kj::Timer& timer,
                                  std::string name) {
  try {
    co_await timer.timeoutAfter(kStartScrubTimeout,
                                control.startScrubRequest().send().ignoreResult());
    co_return Refusal{};
  } catch (const kj::Exception& exception) {
    if (exception.getType() == kj::Exception::Type::UNIMPLEMENTED)
      co_return Refusal{EOPNOTSUPP, name + " cannot scrub; restart its OSS with the new program"};
    co_return Refusal{EHOSTDOWN, "cannot start a scrub on " + name + ": " + words(exception)};
  }
}

}  // namespace

Refusal checkFeatureLevel(const OstTable& osts, FeatureLevel needed, const std::string& what) {
  const FeatureLevel level = osts.map().featureLevel;
  if (level >= needed) return {};
  return {EOPNOTSUPP, fmt::format("{} requires feature level {}, but the file system is at level "
                                  "{}; run 'tfs upgrade' first",
                                  what, needed, level)};
}

kj::Promise<Refusal> changePoolCopies(const OstTable& osts, ConfigService& config, std::string pool,
                                      uint8_t copies) {
  if (auto refusal = checkFeatureLevel(osts, kLevelReplication, "setting the copies of a pool");
      refusal.error != 0)
    return refusal;
  if (copies > kCopiesMax)
    return Refusal{ERANGE, fmt::format("the number of copies must be 1 to {}", kCopiesMax)};
  return config.change([&osts, name = std::move(pool), copies](ClusterConfig& changed) -> Refusal {
    const auto found = std::ranges::find(changed.pools, name, &Pool::name);
    if (found == changed.pools.end()) return {ENOENT, "pool '" + name + "' does not exist"};
    found->copies = copies;
    return checkPoolHasNodes(osts, *found, copies);
  });
}

kj::Promise<Refusal> changeMaintenance(const OstTable& osts, ConfigService& config, uint32_t ost,
                                       bool on) {
  if (osts.find(ost) == nullptr || osts.config().isRemoved(ost)) return noSuchOst(osts, ost);
  if (auto refusal = checkFeatureLevel(osts, kLevelReplication, "maintenance mode");
      refusal.error != 0)
    return refusal;
  return config.change([&osts, ost, on](ClusterConfig& changed) -> Refusal {
    auto& list = changed.maintenance;
    const bool wasOn = std::erase(list, ost) != 0;
    if (!on) return {};
    list.insert(std::ranges::lower_bound(list, ost), ost);
    if (wasOn && !osts.find(ost)->active) return {};
    return checkGroupsStayReadable(osts, list, ost);
  });
}

kj::Promise<Refusal> startScrubs(OstTable& osts, kj::Timer& timer, std::vector<uint32_t> indexes) {
  std::set<uint32_t> chosen(indexes.begin(), indexes.end());
  for (const uint32_t index : chosen) {
    const Ost* ost = osts.find(index);
    if (ost == nullptr || osts.config().isRemoved(index)) co_return noSuchOst(osts, index);
    if (!ost->active)
      co_return Refusal{EHOSTDOWN,
                        ostName(osts.map().fsname, index) + " is down; start its OSS first"};
  }
  if (chosen.empty())
    for (const auto& [index, ost] : osts.all()) chosen.insert(index);
  kj::Vector<kj::Promise<Refusal>> calls;
  for (const uint32_t index : chosen) {
    KJ_IF_MAYBE (control, osts.control(index))
      calls.add(startScrubOn(*control, timer, ostName(osts.map().fsname, index)));
  }
  const auto results = co_await kj::joinPromises(calls.releaseAsArray());
  for (const auto& result : results)
    if (result.error != 0) co_return Refusal(result);
  co_return Refusal{};
}

}  // namespace trainfs::mds
