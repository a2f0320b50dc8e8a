#include "mds/server/rpc/peers/ost_rpc.h"

#include "mds/cluster/replication/replication_admin.h"
#include "mds/maintenance/trash/trash_space.h"
#include "mds/replica/net/wire.h"
#include "mds/server/admission/peer_rules.h"
#include "mds/server/rpc/leader_rpc.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/base/disk_fault.h"

namespace trainfs::mds {
namespace {

constexpr const char* kOstHasGoneBack =
    " has lost changes of files that have only one copy: its disk was restored from an image, or "
    "has dropped writes. Start its newest copy instead or, if that is lost, start this one with "
    "--accept-older-copy";

std::string refusalOf(int error, const Core& core, const OstRecord& record) {
  const auto ost = ostName(core.leader.fsname, record.index);
  if (error == ENOTRECOVERABLE && core.osts.config().isRemoved(record.index))
    return ost +
           " has been removed from the file system, and its index is not used again; stop serving "
           "this disk, or format it with --reformat and a new --index";
  if (error == EEXIST)
    return ost +
           " is already registered as a different target; choose another --index or, for a new "
           "disk in place of that target, format with --replace";
  const auto* known = core.osts.find(record.index);
  if (error == ENOTRECOVERABLE && known != nullptr && known->record.uuid != record.uuid)
    return ost + " has been replaced by another disk; stop serving this one";
  if (error == ENOTRECOVERABLE)
    return fmt::format(
        "{} has been declared lost; stop serving this disk or, if that was a mistake, run 'tfs ost "
        "found {}'",
        ost, record.index);
  // Starts are random numbers: which of the two is older nobody can tell.
  if (error == ESTALE)
    return ost +
           " and the MDT are out of sync: one of them is an older copy. If it is this OST, start "
           "its newest copy instead or, if that is lost, start this one with --accept-older-copy. "
           "If it is the MDT (likely if the MDS also refuses other OSTs), leave the OSTs as they "
           "are and serve the newest copy of the MDT or, if that is lost, start the older copy "
           "with trainfs-mds --force-new-cluster";
  return "malformed registration";
}

bool isBarred(const Core& core, const OstRecord& record) {
  const auto& config = core.osts.config();
  return config.isLost(record.index, record.uuid) || config.isRemoved(record.index);
}

bool areValidAddresses(capnp::List<capnp::Text>::Reader hosts) {
  if (hosts.size() >= kOstAddressesMax) return false;
  for (auto host : hosts)
    if (host.size() == 0 || !checkReachableHost(std::string(text(host))).empty() ||
        host.size() > kTextBytesMax)
      return false;
  return true;
}

constexpr uint32_t kChainWatchesMax = 4;  // pending on one lease

bool isCurrent(const OstTable& osts, uint32_t index, uint64_t registration) {
  const Ost& ost = *osts.find(index);
  return ost.active && ost.registration == registration;
}

// Held by an OSS for one OST; dropped with its connection.
class OstLeaseRpc final : public LeaderRpc<rpc::OstLease> {
 public:
  OstLeaseRpc(const std::shared_ptr<Core>& core, uint32_t index, uint64_t registration, Peer peer)
      : LeaderRpc(leaderOf(core)),
        osts_(core->osts),
        cluster_(core->cluster),
        sessions_(core->clients.sessions),
        service_(core->service),
        trash_(*core->trashSpace),
        index_(index),
        registration_(registration),
        server_(core->osts.find(index)->server),
        peer_(std::move(peer)) {}
  ~OstLeaseRpc() { osts_.lost(index_, registration_, "its connection was lost"); }

  kj::Promise<void> renew(RenewContext context) override {
    const auto batch = context.getParams().getBatch();
    KJ_REQUIRE(batch.size() <= rpc::RENEWALS_PER_CALL_MAX, "too many renewals in one request",
               batch.size());
    auto results = context.getResults();
    auto versions = results.initChainVersions(batch.size());
    for (uint32_t i = 0; i < batch.size(); ++i)
      versions.set(i,
                   renewOne(batch[i].getIndex(), batch[i].getRegistration(), batch[i].getStats()));
    if (batch.size() == 0) {
      results.setChainVersion(renewOne(index_, registration_, context.getParams().getStats()));
      if (results.getChainVersion() == 0)
        kj::throwFatalException(
            KJ_EXCEPTION(DISCONNECTED, "the OST lease has ended; register again", index_));
    }
    results.setPolicy(
        bytes(policyFor(*leader_->options.keyring, peer_, context.getParams().getPolicyVersion())));
    results.setHasTrash(trash_.figures.isActive());
    if (leader_->mdtIndex == 0) {
      results.setFeatureLevel(featureLevels(*leader_->store.snapshot()).level);
      auto mdts = cluster_.mdts.addresses();
      encode(mdts, results.initMdts(mdts.size()));
    }
    return kj::READY_NOW;
  }
  kj::Promise<void> checkSession(CheckSessionContext context) override {
    auto params = context.getParams();
    bool valid = service_.valid({params.getSession()}, params.getEpoch());
    context.getResults().setValid(valid);
    if (valid) encodeKey({params.getSession()}, context.getResults().initKey());
    return kj::READY_NOW;
  }
  kj::Promise<void> checkSessions(CheckSessionsContext context) override {
    auto sessions = context.getParams().getSessions();
    KJ_REQUIRE(sessions.size() <= rpc::SESSIONS_PER_CALL_MAX, "too many sessions in one request",
               sessions.size());
    auto valid = context.getResults(capnp::MessageSize{sessions.size() / 64 + 8, 0})
                     .initValid(sessions.size());
    for (uint32_t i = 0; i < sessions.size(); ++i)
      valid.set(i, service_.valid({sessions[i].getSession()}, sessions[i].getEpoch()));
    if (peer_.key) {
      auto keys = context.getResults().initKeys(sessions.size());
      for (uint32_t i = 0; i < sessions.size(); ++i)
        if (valid[i]) encodeKey({sessions[i].getSession()}, keys[i]);
    }
    return kj::READY_NOW;
  }
  kj::Promise<void> freeSpace(FreeSpaceContext context) override {
    const auto listed = context.getParams().getChains();
    KJ_REQUIRE(listed.size() <= rpc::CHAINS_PER_OST_MAX, "too many chains in one request",
               listed.size());
    std::vector<uint32_t> chains;
    for (const uint32_t chain : listed) chains.push_back(chain);
    const auto retried = co_await trash_.osts.freeSpace(std::move(chains));
    context.getResults().setRetry(kj::arrayPtr(retried.data(), retried.size()));
  }
  kj::Promise<void> watchChains(WatchChainsContext context) override {
    requireChainAccess();
    if (watches_ >= kChainWatchesMax)
      kj::throwFatalException(
          KJ_EXCEPTION(OVERLOADED, "too many pending watchChains calls", index_));
    ++watches_;
    KJ_DEFER(--watches_);
    auto& updates = cluster_.chains.updates();
    while (updates.version(index_) == context.getParams().getVersion()) {
      co_await updates.changed(index_).exclusiveJoin(osts_.changed(index_));
      requireChainAccess();
    }
    updates.encode(index_, context.getResults().initUpdate());
  }
  kj::Promise<void> reportChains(ReportChainsContext context) override {
    requireChainAccess();
    auto reports = context.getParams().getReports();
    KJ_REQUIRE(reports.size() <= rpc::CHAINS_PER_OST_MAX, "too many reports in one request",
               reports.size());
    cluster_.chains.report(index_, reports);
    return kj::READY_NOW;
  }
  kj::Promise<void> resignAll(ResignAllContext) override {
    requireChainAccess();
    return cluster_.chains.resignAll(index_);
  }

 private:
  // Returns the OST's chain version, or 0 if that lease has ended or belongs to another OSS.
  uint32_t renewOne(uint32_t index, uint64_t registration, rpc::OstStats::Reader stats) {
    const Ost* ost = osts_.find(index);
    if (ost == nullptr || ost->server != server_ || (server_ == 0 && index != index_) ||
        !osts_.renew(index, registration, decodeSpace(stats)))
      return 0;
    osts_.setConnections(index, decodeConnections(stats.getConnections()));
    osts_.setDiskFault(index, text(stats.getDiskFault()));
    cluster_.ostCommits.renewed(index, stats);
    if (leader_->mdtIndex == 0) cluster_.chains.renewed(index, stats);
    return ost->record.chainVersion;
  }
  // Of a valid session. The secret must not cross the network unencrypted.
  void encodeKey(SessionId id, rpc::SessionKey::Builder out) const {
    if (!peer_.key) return;
    const auto session = sessions_.find(id);
    out.setId(session->keyId);
    out.setSecret(bytes(session->secret));
  }
  // A call of an earlier registration must not act on the members of a later one.
  void requireChainAccess() const {
    leader_->requireServing();
    KJ_REQUIRE(leader_->mdtIndex == 0, "only MDT0000 has the chain table");
    if (!isCurrent(osts_, index_, registration_))
      kj::throwFatalException(
          KJ_EXCEPTION(DISCONNECTED, "the OST lease has ended; register again", index_));
  }

  OstTable& osts_;
  ClusterServices& cluster_;
  SessionTable& sessions_;
  SessionService& service_;
  TrashSpace& trash_;
  const uint32_t index_;
  const uint64_t registration_;
  const uint64_t server_;
  const Peer peer_;
  uint32_t watches_ = 0;
};

class OstAdminRpc final : public LeaderRpc<rpc::OstAdmin> {
 public:
  OstAdminRpc(LeadershipPtr leader, OstTable& osts, ClusterServices& cluster)
      : LeaderRpc(std::move(leader)), osts_(osts), cluster_(cluster) {}

  kj::Promise<void> declareLost(DeclareLostContext context) override {
    return reply(context, cluster_.lostOsts.declareLost(context.getParams().getIndex()));
  }
  kj::Promise<void> declareFound(DeclareFoundContext context) override {
    // The OSS retries only every 30 s, and `tfs health` would show its last refusal until then.
    if (const auto* ost = osts_.find(context.getParams().getIndex()); ost && ost->lost)
      cluster_.refusedTargets.accepted(ost->record.uuid);
    return reply(context, cluster_.lostOsts.declareFound(context.getParams().getIndex()));
  }
  kj::Promise<void> setMaintenance(SetMaintenanceContext context) override {
    if (leader_->mdtIndex != 0) return reply(context, notMdt0());
    auto params = context.getParams();
    return reply(context,
                 changeMaintenance(osts_, cluster_.config, params.getIndex(), params.getOn()));
  }
  kj::Promise<void> forceChain(ForceChainContext context) override {
    if (leader_->mdtIndex != 0) return reply(context, notMdt0());
    auto params = context.getParams();
    return reply(context, cluster_.chains.force({params.getChain()}, params.getIndex()));
  }
  kj::Promise<void> startScrub(StartScrubContext context) override {
    if (leader_->mdtIndex != 0) return reply(context, notMdt0());
    auto listed = context.getParams().getOsts();
    KJ_REQUIRE(listed.size() <= kSingleOstChains, "too many OSTs in one request", listed.size());
    std::vector<uint32_t> indexes;
    for (uint32_t index : listed) indexes.push_back(index);
    return reply(context, startScrubs(osts_, leader_->timer, std::move(indexes)));
  }

 private:
  static Refusal notMdt0() {
    return {EINVAL, "this server does not serve MDT0000; give the mount source of the file system"};
  }

  OstTable& osts_;
  ClusterServices& cluster_;
};

// A new disk must not displace one that is only down, for example after a mistyped --index. So the
// old disk must have failed, or its OSS must now run without it. A failed disk that still serves
// reads may have the only copies of files, which a drain can save.
bool isDiskGone(const Ost& old, const OstRecord& replacement) {
  if (isOwnDiskFault(old.diskFault) && !old.active) return true;
  return nodeOf(old.record) == nodeOf(replacement) &&
         old.record.ports.front() == replacement.ports.front();
}

// EBUSY makes the replacement register again.
kj::Promise<Refusal> giveUpForReplacement(Core& core, const Ost& old) {
  if (old.diskFault.empty() && (old.active || old.leaseUntil > core.leader.timer.now()))
    return Refusal{EBUSY, "waiting for the lease of the former target to expire"};
  return core.cluster.lostOsts.declareLost(old.record.index).then([](Refusal refusal) {
    return refusal.error != 0 ? refusal : Refusal{EBUSY, "the former target is now declared lost"};
  });
}

// No error: the target may register, as far as lost targets and replacements are concerned.
kj::Promise<Refusal> admitTarget(Core& core, const OstRecord& record,
                                 rpc::Mds::RegisterOstParams::Reader params) {
  if (isBarred(core, record))
    return Refusal{ENOTRECOVERABLE, refusalOf(ENOTRECOVERABLE, core, record)};
  const auto* known = core.osts.find(record.index);
  const auto replaces = params.getRequest().getReplaces();
  // Only a target that MDT0 has never accepted sends DOWN_TARGET.
  if (known == nullptr && core.leader.mdtIndex == 0 && replaces == rpc::Replaces::DOWN_TARGET)
    return Refusal{ENOENT, fmt::format("there is no {} to replace; check --index or, to add an "
                                       "OST, format without --replace",
                                       ostName(core.leader.fsname, record.index))};
  if (known == nullptr || known->record.uuid == record.uuid) return Refusal{};
  if (replaces == rpc::Replaces::NOTHING) return Refusal{EEXIST, refusalOf(EEXIST, core, record)};
  if (record.uuid.empty() || record.ports.empty() || params.getRequest().getStart() == 0)
    return Refusal{EINVAL, refusalOf(EINVAL, core, record)};
  if (core.leader.mdtIndex == 0 && replaces == rpc::Replaces::DOWN_TARGET && !known->lost &&
      isDiskGone(*known, record))
    return giveUpForReplacement(core, *known);
  return core.cluster.lostOsts.prepareReplacement({record.index, record.uuid}, params.getControl());
}

// After a failover or a lost connection the record is the same, and needs no log entry.
kj::Promise<Outcome> storeRegistration(Core& core, RegisterOstOp op) {
  if (const auto known = core.cluster.chains.findRepeated(op))
    return Outcome{.value = known->chainVersion};
  return core.mutations.commands.run(std::move(op));
}

// The OST is in the store. From here on its lease counts, and calls of its earlier registrations
// are refused. So no member of it can be dropped behind the rows that the reply shows.
kj::Promise<bool> grantLease(std::shared_ptr<Core> core, OstRecord record, Peer peer,
                             rpc::Mds::RegisterOstParams::Reader params,
                             rpc::Mds::RegisterOstResults::Builder results) {
  auto in = params.getRequest();
  std::vector<std::string> addresses;
  for (auto host : in.getAddresses()) addresses.emplace_back(text(host));
  auto registration = core->osts.registered(record, params.getControl(), decodeSpace(in.getStats()),
                                            in.getServer(), std::move(addresses), in.getVerifier());
  core->osts.setDiskFault(record.index, text(in.getStats().getDiskFault()));
  core->cluster.ostCommits.registered(in);
  auto lease = kj::heap<OstLeaseRpc>(core, record.index, registration, std::move(peer));
  core->osts.holdLease(record.index);
  KJ_DEFER(core->osts.releaseLease(record.index, registration));
  if (core->leader.mdtIndex == 0) {
    core->cluster.chains.registered(in);
    if (core->cluster.chains.hasUnstored()) co_await core->cluster.chains.flush();
    if (!isCurrent(core->osts, record.index, registration)) {
      results.setError(EBUSY);
      results.setMessage("the lease ended before the MDS had stored the chains of this OST");
      co_return false;
    }
    core->cluster.chains.updates().encode(record.index, results.initChains());
  }
  results.setLease(kj::mv(lease));
  if (in.getServer() != 0) results.setRegistration(registration);
  results.setGrantEra(grantEra(*core->leader.store.snapshot()));
  results.setChainVersion(record.chainVersion);
  results.setTermMilliseconds(core->leader.options.ostTerm / kj::MILLISECONDS);
  co_return true;
}

}  // namespace

rpc::OstAdmin::Client makeOstAdmin(LeadershipPtr leader, OstTable& osts, ClusterServices& cluster) {
  return kj::heap<OstAdminRpc>(std::move(leader), osts, cluster);
}

kj::Promise<bool> registerOst(std::shared_ptr<Endpoint> endpoint, Peer peer,
                              rpc::Mds::RegisterOstParams::Reader params,
                              rpc::Mds::RegisterOstResults::Builder results) {
  auto core = endpoint->leading();
  auto in = params.getRequest();
  const std::string& host = peer.host;
  auto refuse = [&](int error, const std::string& message) {
    spdlog::warn("refused to register OST {} from {}: {}", in.getIndex(), host, message);
    // It is no fault that the OSS of a removed OST is still running.
    const Ost* known = core->osts.find(in.getIndex());
    if (known == nullptr || known->record.uuid != text(in.getUuid()) ||
        !core->osts.config().isRemoved(in.getIndex()))
      core->cluster.refusedTargets.add(
          text(in.getUuid()),
          {ostName(core->leader.fsname, in.getIndex()), host, message, core->leader.timer.now()});
    results.setError(error);
    results.setMessage(message.c_str());
    return false;
  };
  if (auto wrong = endpoint->wrongFsname(text(in.getFsname())); !wrong.empty())
    co_return refuse(EINVAL, wrong);
  if (in.getUuid().size() > kTextBytesMax || in.getHost().size() > kTextBytesMax ||
      in.getNode().size() > kTextBytesMax || in.getRack().size() > kTextBytesMax ||
      in.getPorts().size() > kOstPortsMax || in.getChains().size() > rpc::CHAINS_PER_OST_MAX ||
      !areValidAddresses(in.getAddresses()) || !params.hasControl())
    co_return refuse(
        EINVAL,
        "malformed registration: the control interface is missing or a field has an invalid "
        "length");

  RegisterOstOp op{.index = in.getIndex(),
                   .uuid = std::string(text(in.getUuid())),
                   .host = in.getHost().size() == 0 ? host : std::string(text(in.getHost())),
                   .start = in.getStart(),
                   .acceptedStart = in.getAcceptedStart(),
                   .olderCopy = in.getOlderCopy(),
                   .node = std::string(text(in.getNode())),
                   .rack = std::string(text(in.getRack()))};
  for (uint16_t port : in.getPorts()) op.ports.push_back(port);
  OstRecord record{.index = op.index,
                   .uuid = op.uuid,
                   .host = op.host,
                   .ports = op.ports,
                   .node = op.node,
                   .rack = op.rack};
  auto admitting = admitTarget(*core, record, params);
  const Refusal admission = co_await admitting;
  if (admission.error == EBUSY) {  // a replacement is in progress
    encodeRefusal(admission, results);
    co_return false;
  }
  if (admission.error != 0) co_return refuse(admission.error, admission.message);
  if (core->osts.servedElsewhere(record)) {
    auto& there = core->osts.find(record.index)->record;
    co_return refuse(
        EBUSY,
        fmt::format(
            "{} may still be served at {}; two copies of a target must not run at the same time",
            ostName(core->leader.fsname, record.index), hostPortText({there.host, there.ports[0]})));
  }
  using Loss = OstCommitTracker::Loss;
  const Loss loss = core->cluster.ostCommits.lossOf(in);
  if (loss == Loss::kSingleCopies && !op.olderCopy)
    co_return refuse(ESTALE, ostName(core->leader.fsname, record.index) + kOstHasGoneBack);
  // The OSS must first erase its resync cursors.
  if (loss == Loss::kReplicas && core->leader.mdtIndex == 0 && !in.getLostRecords()) {
    encodeRefusal(Refusal{EUCLEAN,
                          "its disk was restored from an image, or has dropped writes; all its "
                          "replicas will be resynced"},
                  results);
    co_return false;
  }
  const ChainService::Arrival arrival(core->cluster.chains, record.index);
  auto preparing = core->cluster.chains.prepare(op, loss != Loss::kNothing);
  if (const Refusal busy = co_await preparing; busy.error != 0) {
    encodeRefusal(busy, results);
    co_return false;
  }
  auto storing = storeRegistration(*core, std::move(op));
  auto outcome = co_await storing;
  if (isBarred(*core, record)) outcome.error = ENOTRECOVERABLE;
  if (outcome.error != 0) co_return refuse(outcome.error, refusalOf(outcome.error, *core, record));
  core->cluster.refusedTargets.accepted(record.uuid);
  core->cluster.lostOsts.registered(record.index);
  record.chainVersion = outcome.value;
  co_return co_await grantLease(core, std::move(record), peer, params, results);
}

}  // namespace trainfs::mds
