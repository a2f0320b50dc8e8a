// The reply to `status`, in pages: docs/formats/mds-rpc.md, "Status".
#include <algorithm>
#include <optional>
#include <vector>

#include "auth/keyring.h"
#include "mds/maintenance/trash/trash_space.h"
#include "mds/replica/net/wire.h"
#include "mds/server/rpc/admin/admin_rpc.h"
#include "protocol/config_wire.h"
#include "protocol/map_update.h"
#include "protocol/pages.h"

namespace trainfs::mds {
namespace {

// A page has this many chains or sessions. An OST counts as several.
constexpr size_t kStatusPageItems = 1024, kStatusItemsPerOst = 4;
// For a caller that takes no pages. Its reply ends there, within the list of sessions.
constexpr size_t kUnpagedStatusPagesMax = 128;

// Each list starts at `first`, takes its items from `budget`, and returns where it goes on.
struct StatusRange {
  uint64_t first = 0;
  size_t budget = kStatusPageItems;
};
using StatusRest = std::optional<uint64_t>;

void encodeTrashStatus(Core& core, rpc::TrashStatus::Builder out) {
  const TrashTotals totals = core.trashSpace->figures.sum();
  out.setEntries(totals.entries);
  out.setDataBytes(totals.dataBytes);
  out.setMetadataBytes(totals.metadataBytes);
  out.setOldestSeconds(totals.oldestNs / kNanosecondsPerSecond);
  out.setPurgedEarlySeconds(totals.purgedEarlyNs / kNanosecondsPerSecond);
  out.setNowSeconds(trashTimeOf(core.mutations.choices.clock().now()) / kNanosecondsPerSecond);
}

void encodeStatusSummary(Core& core, bool isRestricted, rpc::ClusterStatus::Builder out) {
  out.setFsname(core.leader.fsname.c_str());
  const ClusterMap& map = core.osts.map();
  auto outMap = out.initMap();
  outMap.setVersion(map.version);
  outMap.setFsname(map.fsname.c_str());
  outMap.setFeatureLevel(map.featureLevel);
  encodeMdts(map.mdts, outMap.initMdts(map.mdts.size()));
  encodeConfig(map.config, outMap.initConfig());
  outMap.getConfig().setTierRules(
      bytes(isRestricted ? std::string_view() : std::string_view(map.config.tierRules)));

  const auto& others = core.cluster.mdts.others();
  auto mdts = out.initMdts(others.size() + 1);
  uint32_t next = 0;
  encode(core.cluster.mdts.own(), mdts[next++]);
  for (const auto& [index, mdt] : others) encode(mdt.status, mdts[next++]);

  const auto policy = core.leader.options.keyring->policy();
  out.setAuthMode(static_cast<uint8_t>(policy->mode));
  out.setEncryptData(policy->encryptData);
  if (core.trashSpace->figures.isActive()) encodeTrashStatus(core, out.initTrash());
  if (!isRestricted) out.setSessionCount(core.clients.sessions.size());
  if (core.leader.mdtIndex == 0) core.cluster.chains.encodeHeldBack(out.initReplication());
}

StatusRest encodeChainList(Core& core, StatusRange& range, rpc::ClusterStatus::Builder out) {
  const auto& all = core.osts.map().chains;
  const auto begin = std::ranges::lower_bound(
      all, range.first, {}, [](const ChainRow& row) { return uint64_t{row.id.value}; });
  const auto end = begin + std::min(all.end() - begin, static_cast<ptrdiff_t>(range.budget));
  const std::vector<ChainRow> rows(begin, end);
  range.budget -= rows.size();
  if (!rows.empty()) encodeChains(rows, out.getMap().initChains(rows.size()));
  if (!rows.empty() && core.leader.mdtIndex == 0)
    core.cluster.chains.encodeResyncs(rows.front().id, rows.back().id, out.getReplication());
  return end == all.end() ? StatusRest() : end->id.value;
}

StatusRest encodeOstList(Core& core, StatusRange& range, rpc::ClusterStatus::Builder out) {
  if (range.first > UINT32_MAX) return {};
  const auto& all = core.osts.all();
  std::vector<uint32_t> indexes;
  auto end = all.lower_bound(static_cast<uint32_t>(range.first));
  for (; end != all.end() && range.budget >= kStatusItemsPerOst; ++end) {
    indexes.push_back(end->first);
    range.budget -= kStatusItemsPerOst;
  }
  if (core.leader.mdtIndex == 0) core.cluster.chains.encodeOstStatus(indexes, out.getReplication());

  const auto addressAt = [&known = core.osts.map().osts](uint64_t index) {
    return std::ranges::lower_bound(known, index, {},
                                    [](const OstAddress& ost) { return uint64_t{ost.index}; });
  };
  const std::vector<OstAddress> addresses(addressAt(range.first),
                                          addressAt(end == all.end() ? UINT64_MAX : end->first));
  encodeOsts(addresses, out.getMap().initOsts(addresses.size()));

  std::erase_if(indexes, [&](uint32_t index) { return core.osts.config().isRemoved(index); });
  auto osts = out.initOsts(indexes.size());
  for (uint32_t next = 0; const uint32_t index : indexes) {
    const Ost& ost = all.at(index);
    encode({index, ost.record.uuid, ost.record.host, ost.space, ost.active, ost.connections},
           osts[next]);
    osts[next].setTrashBytes(ost.trash.bytes);
    osts[next++].setLost(ost.lost);
  }
  return end == all.end() ? StatusRest() : end->first;
}

StatusRest encodeSessionList(Core& core, StatusRange& range, rpc::ClusterStatus::Builder out) {
  auto sessions = core.clients.sessions.page(range.first, range.budget + 1);
  StatusRest rest;
  if (sessions.size() > range.budget) {
    rest = sessions.back()->id.value;
    sessions.pop_back();
  }
  range.budget -= sessions.size();
  const auto now = core.clients.leases.clock().now();
  auto list = out.initSessions(sessions.size());
  for (size_t i = 0; i < sessions.size(); ++i) {
    const Session& session = *sessions[i];
    list[i].setId(session.id.value);
    list[i].setEpoch(session.epoch);
    list[i].setClientName(session.clientName.c_str());
    list[i].setConnected(session.callback != nullptr);
    list[i].setDelegations(core.clients.leases.table().delegations(session.id));
    list[i].setIdle(session.isIdle());
    list[i].setEnding(session.ending);
    list[i].setSilentSeconds((now - session.lastRenewal) / kj::SECONDS);
    list[i].setOpenFiles(session.opens.size());
    if (session.actor.key) list[i].setKey(session.actor.key->name.c_str());
  }
  return rest;
}

void encodeRefusalList(Core& core, rpc::ClusterStatus::Builder out) {
  const auto refused = core.cluster.refusedTargets.recent(core.leader.timer.now());
  auto list = out.initRefused(refused.size());
  for (size_t i = 0; i < refused.size(); ++i) {
    list[i].setTarget(refused[i].target.c_str());
    list[i].setHost(refused[i].host.c_str());
    list[i].setReason(refused[i].reason.c_str());
  }
}

void encodeStatusPage(Core& core, bool isRestricted, rpc::StatusQuery::Reader query,
                      rpc::ClusterStatus::Builder out) {
  if (!query.getContinues()) encodeStatusSummary(core, isRestricted, out);
  // A restricted key learns nothing about paths and mounts of others.
  StatusSections left =
      query.getSections() & (isRestricted ? kStatusChains | kStatusOsts : kStatusAll);
  StatusRange range{.first = query.getFirst()};
  for (const auto& [section, encodeList] :
       {std::pair(kStatusChains, &encodeChainList), std::pair(kStatusOsts, &encodeOstList),
        std::pair(kStatusSessions, &encodeSessionList)}) {
    if ((left & section) == 0) continue;
    if (const auto rest = encodeList(core, range, out)) {
      auto next = out.initNext();
      next.setSections(left);
      next.setFirst(*rest);
      next.setContinues(true);
      return;
    }
    left ^= section;
    range.first = 0;
  }
  if ((left & kStatusRefused) != 0) encodeRefusalList(core, out);
}

// The timer lets the event loop read its connections between the steps.
kj::Promise<void> serveUnpagedStatus(std::shared_ptr<Core> core, bool isRestricted,
                                     StatusCall call) {
  StatusPages pages(kStatusAll);
  for (size_t count = 0; !pages.isComplete() && count < kUnpagedStatusPagesMax; ++count) {
    if (count != 0) co_await core->leader.timer.afterDelay(0 * kj::SECONDS);
    capnp::MallocMessageBuilder message;
    const auto page = message.initRoot<rpc::ClusterStatus>();
    auto query = message.getOrphanage().newOrphan<rpc::StatusQuery>();
    pages.writeNextQuery(query.get());
    encodeStatusPage(*core, isRestricted, query.getReader(), page);
    pages.add(page.asReader());
  }
  pages.beginJoin(call.getResults());
  while (pages.joinNext(call.getResults())) co_await core->leader.timer.afterDelay(0 * kj::SECONDS);
}

}  // namespace

kj::Promise<void> serveStatus(std::shared_ptr<Core> core, bool isRestricted, StatusCall call) {
  if (!call.getParams().hasQuery()) return serveUnpagedStatus(std::move(core), isRestricted, call);
  encodeStatusPage(*core, isRestricted, call.getParams().getQuery(),
                   call.getResults().initStatus());
  return kj::READY_NOW;
}

}  // namespace trainfs::mds
