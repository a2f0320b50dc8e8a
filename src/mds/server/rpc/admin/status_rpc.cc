// The reply to `status`: targets, sessions and refusals, for tools.
#include <algorithm>

#include "auth/keyring.h"
#include "mds/replica/net/wire.h"
#include "mds/server/rpc/admin/admin_rpc.h"

namespace trainfs::mds {
namespace {

void encodeTargetList(Core& core, rpc::ClusterStatus::Builder out) {
  const auto& others = core.cluster.mdts.others();
  auto mdts = out.initMdts(others.size() + 1);
  uint32_t next = 0;
  encode(core.cluster.mdts.own(), mdts[next++]);
  for (const auto& [index, mdt] : others) encode(mdt.status, mdts[next++]);

  const auto isListed = [&](const auto& ost) { return !core.osts.config().isRemoved(ost.first); };
  auto osts = out.initOsts(std::ranges::count_if(core.osts.all(), isListed));
  next = 0;
  for (const auto& [index, ost] : core.osts.all()) {
    if (core.osts.config().isRemoved(index)) continue;
    encode({index, ost.record.uuid, ost.record.host, ost.space, ost.active, ost.connections},
           osts[next]);
    osts[next++].setLost(ost.lost);
  }
}

void encodeSessionList(Core& core, rpc::ClusterStatus::Builder out) {
  const auto sessions = core.clients.sessions.all();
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

}  // namespace

void encodeClusterStatus(Core& core, const Peer& peer, rpc::ClusterStatus::Builder out) {
  out.setFsname(core.leader.fsname.c_str());
  encode(core.osts.map(), out.initMap());
  encodeTargetList(core, out);
  const auto policy = core.leader.options.keyring->policy();
  out.setAuthMode(static_cast<uint8_t>(policy->mode));
  out.setEncryptData(policy->encryptData);
  if (core.leader.mdtIndex == 0) core.cluster.chains.encodeStatus(out.initReplication());
  // A restricted key learns nothing about paths and mounts of others.
  const std::string_view rules = core.osts.config().tierRules;
  out.getMap().getConfig().setTierRules(bytes(peer.isRestricted() ? "" : rules));
  if (peer.isRestricted()) return;
  encodeSessionList(core, out);
  encodeRefusalList(core, out);
}

}  // namespace trainfs::mds
