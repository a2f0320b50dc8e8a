#include "mds/server/rpc/mds_rpc.h"

#include <capnp/message.h>

#include <algorithm>
#include <optional>

#include "auth/rpc_stream.h"
#include "drain.capnp.h"
#include "keys.capnp.h"
#include "manager.capnp.h"
#include "mds/cluster/map/ost_figures.h"
#include "mds/maintenance/totals/totals_service.h"
#include "mds/maintenance/trash/trash_service.h"
#include "mds/maintenance/trash/trash_space.h"
#include "mds/replica/log/generation.h"
#include "mds/replica/net/wire.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/replica_wire.h"
#include "mds/server/admission/method_rights.h"
#include "mds/server/admission/open_session.h"
#include "mds/server/admission/peer_rules.h"
#include "mds/server/rpc/activity_rpc.h"
#include "mds/server/rpc/admin/admin_rpc.h"
#include "mds/server/rpc/admin/check_rpc.h"
#include "mds/server/rpc/peers/ost_rpc.h"
#include "mds/server/rpc/peers/peer_rpc.h"
#include "mds/server/rpc/peers/replica_rpc.h"
#include "mds/server/rpc/session_rpc.h"
#include "mds/server/service/relocation_services.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"
#include "process/host_counters.h"
#include "process/start_number.h"
#include "protocol/hello.h"
#include "tiers.capnp.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::mds {

namespace {

// Without a hint, Cap'n Proto allocates and clears 8 KiB for each reply.
constexpr capnp::MessageSize kHandshakeSize{64, 0};

constexpr uint32_t kWaitingMax = 16;  // openSession and registerOst of one connection

// After --force-new-cluster, the OST's latest starts may have been in the lost end of the log.
bool mayBeNewerThanMdt(Store& store, rpc::OstRegistration::Reader ost) {
  auto view = store.snapshot();
  auto bytes = view->get(ostKey(ost.getIndex()));
  if (!bytes) return false;
  const uint64_t known = decodeOst(*bytes).start;
  return isLowerBoundOfStart(known) &&
         !isBeforeStart(known, ost.getAcceptedStart(), ost.getStart());
}

class MdsRpc final : public rpc::Mds::Server {
 public:
  MdsRpc(std::shared_ptr<Endpoint> endpoint, Peer peer, std::shared_ptr<bool> served,
         std::shared_ptr<SessionTie> tie, std::shared_ptr<OneWayHandler> oneWay)
      : endpoint_(std::move(endpoint)),
        peer_(std::move(peer)),
        served_(std::move(served)),
        tie_(std::move(tie)),
        oneWay_(std::move(oneWay)) {}

  // A follower throws at once for most commands, so only the server that runs one audits it.
  DispatchCallResult dispatchCall(uint64_t interface, uint16_t method, AnyCall call) override {
    KJ_REQUIRE(interface == capnp::typeId<rpc::Mds>(), "unknown interface", interface);
    if (auto refusal = refuseUnlessAllowed(peer_, method, call, endpoint_->statistics))
      return {kj::mv(*refusal), false, true};
    const auto command = describeCommand(method, call);
    const auto core = runsOnLeader(method) ? servingCore() : nullptr;
    auto result = rpc::Mds::Server::dispatchCall(interface, method, call);
    if (core) result.promise = core->leader.guard(kj::mv(result.promise));
    if (!command) return result;
    auth::auditCommand(peer_.actor(), command->action, command->arguments);
    result.promise = result.promise.then(
        [actor = peer_.actor(), method, call] { auditFailure(actor, method, call); });
    return result;
  }

  kj::Promise<void> hello(HelloContext context) override {
    endpoint_->requireRunning();
    auto results = context.getResults(kHandshakeSize);
    peerLevel_ = context.getParams().getHighestLevel();
    const auto view = endpoint_->store.snapshot();
    const auto floor = featureLevels(*view).floor;
    auto identity = keeper().report(*view);
    // A follower may just not have heard yet that its MDT has joined.
    if (endpoint_->mdtIndex != 0 && endpoint_->leadingTerm() == 0) identity.unused = false;
    encodeFileSystemId(identity, results.initIdentity());
    checkExpected(decodeFileSystemId(context.getParams().getExpected()), identity);
    results.setProtocolVersion(protocolVersionAt(floor));
    results.setHighestLevel(kFeatureLevelMax);
    results.setFloor(floor);
    results.setClockMilliseconds(millisecondsOf(endpoint_->options.wallClock()));
    results.setAppliedIndex(endpoint_->replica.appliedIndex());
    results.setFsname(endpoint_->fsname.c_str());
    results.setMdtIndex(endpoint_->mdtIndex);
    greetedIn_ = endpoint_->leadingTerm();
    results.setTerm(*greetedIn_);
    results.setElected(endpoint_->replica.isLeader());
    if (context.getParams().getWithCondition())
      encodeReplicaCondition(endpoint_->condition(), results.initCondition());
    results.setPolicy(bytes(policyFor(keyring(), peer_, context.getParams().getPolicyVersion())));
    auto servers = endpoint_->servers();
    auto out = results.initServers(servers.size());
    for (size_t i = 0; i < servers.size(); ++i) out.set(i, servers[i].c_str());
    return kj::READY_NOW;
  }
  // Clients ask one replica after the other: to throw would cost more than all else of a refusal.
  kj::Promise<void> openSession(OpenSessionContext context) override {
    auto core = endpoint_->core;
    if (core == nullptr) return endpoint_->refusal();
    requireSameIdentity();
    if (const auto request = context.getParams().getRequest(); request.hasLifeline()) {
      const int error = tie_->tieLifeline(core, peer_, request.getLifeline());
      context.getResults(kHandshakeSize).initOpened().setError(error);
      return kj::READY_NOW;
    }
    // It may have been long on its way, and say nothing of what other leaders have lent meanwhile.
    if (greetedIn_ && *greetedIn_ != endpoint_->leadingTerm())
      return KJ_EXCEPTION(DISCONNECTED,
                          "this server became the leader after the connection handshake");
    return core->leader.guard(runOpenSession(context));
  }
  kj::Promise<void> registerOst(RegisterOstContext context) override;
  kj::Promise<void> reportDiskFault(ReportDiskFaultContext context) override {
    auto core = servingCore();
    const auto params = context.getParams();
    const Ost* ost = core->osts.find(params.getIndex());
    if (ost != nullptr && !ost->active && ost->record.uuid == text(params.getUuid()))
      core->osts.setDiskFault(params.getIndex(), text(params.getFault()));
    return kj::READY_NOW;
  }
  kj::Promise<void> status(StatusContext context) override {
    auto core = endpoint_->leading();
    return core->leader.guard(serveStatus(core, peer_.isRestricted(), context));
  }
  kj::Promise<void> changelog(ChangelogContext context) override;
  kj::Promise<void> changelogUsers(ChangelogUsersContext context) override;
  kj::Promise<void> changelogPosition(ChangelogPositionContext context) override {
    auto waiting = kj::heap<Waiting>(waiting_);
    return serveChangelogPosition(servingCore(), keeper().own(), context.getParams(),
                                  context.getResults())
        .attach(kj::mv(waiting));
  }
  kj::Promise<void> registerChangelog(RegisterChangelogContext context) override;
  kj::Promise<void> deregisterChangelog(DeregisterChangelogContext context) override;
  kj::Promise<void> clearChangelog(ClearChangelogContext context) override;
  kj::Promise<void> quotas(QuotasContext context) override;
  kj::Promise<void> setQuota(SetQuotaContext context) override;
  kj::Promise<void> setQuotaGrace(SetQuotaGraceContext context) override;
  kj::Promise<void> replica(ReplicaContext context) override;
  kj::Promise<void> replicas(ReplicasContext context) override;
  kj::Promise<void> addReplica(AddReplicaContext context) override;
  kj::Promise<void> removeReplica(RemoveReplicaContext context) override;
  kj::Promise<void> registerMdt(RegisterMdtContext context) override;
  kj::Promise<void> peer(PeerContext context) override;
  kj::Promise<void> config(ConfigContext context) override;
  kj::Promise<void> checkStore(CheckStoreContext context) override {
    endpoint_->requireRunning();
    return offerCheck(context, makeStoreCheck(endpoint_));
  }
  kj::Promise<void> checkObjects(CheckObjectsContext context) override {
    return offerCheck(context, makeObjectCheck(endpoint_->leading(), ObjectCheck::Task::kFind));
  }
  kj::Promise<void> mendObjects(MendObjectsContext context) override {
    return offerCheck(context, makeObjectCheck(servingCore(), ObjectCheck::Task::kRemove));
  }
  kj::Promise<void> checkNames(CheckNamesContext context) override {
    return offerCheck(context, makeNameCheck(endpoint_->leading(), NameCheck::Task::kFind));
  }
  kj::Promise<void> mendNames(MendNamesContext context) override {
    return offerCheck(context, makeNameCheck(servingCore(), NameCheck::Task::kMend));
  }
  kj::Promise<void> mendStore(MendStoreContext context) override {
    servingCore();
    return offerCheck(context, makeStoreMend(endpoint_));
  }
  kj::Promise<void> statistics(StatisticsContext context) override;
  kj::Promise<void> upgrade(UpgradeContext context) override;
  kj::Promise<void> evictSession(EvictSessionContext context) override;
  kj::Promise<void> ostAdmin(OstAdminContext context) override {
    auto core = servingCore();
    context.getResults().setAdmin(
        guarded<rpc::OstAdmin>(makeOstAdmin(leaderOf(core), core->osts, core->cluster)));
    return core->leader.guard(kj::READY_NOW);
  }
  kj::Promise<void> chainKeeper(ChainKeeperContext context) override;
  kj::Promise<void> managerService(ManagerServiceContext context) override {
    serverPeer_.identify("manager", "trainfs-manager or tfs rebalance");
    auto core = servingCore();
    return offer<rpc::ManagerService>(
        context,
        makeManagerService(leaderOf(core), core->relocation->manager, core->osts, *core->buckets));
  }
  kj::Promise<void> drainService(DrainServiceContext context) override {
    auto core = servingCore();
    return offer<rpc::DrainService>(context,
                                    makeDrainService(leaderOf(core), core->relocation->drain));
  }
  kj::Promise<void> tierService(TierServiceContext context) override {
    auto core = servingCore();
    return offer<rpc::TierService>(context, makeTierService(leaderOf(core), core->relocation->tiers,
                                                            core->osts, core->operations));
  }
  kj::Promise<void> keyService(KeyServiceContext context) override {
    if (endpoint_->mdtIndex != 0) {
      context.getResults().setError(EINVAL);
      return kj::READY_NOW;
    }
    auto core = servingCore();
    return offer<rpc::KeyService>(
        context, makeKeyService(leaderOf(core), *core->keys, core->mutations.choices,
                                {endpoint_, &endpoint_->refusedKeys}));
  }
  kj::Promise<void> authStatus(AuthStatusContext context) override {
    endpoint_->requireRunning();
    encodeAuthStatus(keyring(), endpoint_->serverPeers, endpoint_->core.get(),
                     context.getResults().initStatus());
    return kj::READY_NOW;
  }
  kj::Promise<void> activity(ActivityContext context) override {
    return answerActivityQuery(endpoint_->leading(), peer_, context)
        .attach(kj::heap<Waiting>(waiting_));
  }
  kj::Promise<void> dumpStore(DumpStoreContext context) override {
    auto waiting = kj::heap<Waiting>(waiting_);
    return serveDumpStore(endpoint_, context).attach(kj::mv(waiting));
  }
  kj::Promise<void> releaseReplaced(ReleaseReplacedContext context) override {
    auto waiting = kj::heap<Waiting>(waiting_);
    return serveReleaseReplaced(endpoint_->leading(), context).attach(kj::mv(waiting));
  }
  kj::Promise<void> compareObjects(CompareObjectsContext context) override {
    auto core = servingCore();
    if (core->leader.store.snapshot()->get(kRecoveredAtKey))
      context.getResults().setCheck(makeRecoveryCheck(core, context.getParams().getDiscard()));
    else
      context.getResults().setError(ENODATA);
    return kj::READY_NOW;
  }
  // Not guarded: it is answered when this replica does not lead any more.
  kj::Promise<void> handOver(HandOverContext context) override;

 private:
  IdentityKeeper& keeper() const { return *endpoint_->identity.keeper; }
  auth::Keyring& keyring() const { return *endpoint_->options.keyring; }
  void checkExpected(const FileSystemId& expected, const FileSystemId& own);
  void requireSameIdentity() const {
    const auto& wrong = keeper().superseded().empty() ? mismatch_ : keeper().superseded();
    KJ_REQUIRE(wrong.empty(), "the server refuses this connection", wrong);
  }
  static kj::Promise<void> offerCheck(auto context, rpc::Check::Client check) {
    context.getResults().setCheck(kj::mv(check));
    return kj::READY_NOW;
  }
  // A call that may wait long, of which a connection has few at a time.
  class Waiting {
   public:
    explicit Waiting(std::shared_ptr<uint32_t> count) : count_(std::move(count)) {
      if (*count_ >= kWaitingMax)
        kj::throwFatalException(
            KJ_EXCEPTION(OVERLOADED, "too many pending requests on one connection"));
      ++*count_;
    }
    ~Waiting() { --*count_; }
    KJ_DISALLOW_COPY_AND_MOVE(Waiting);

   private:
    std::shared_ptr<uint32_t> count_;
  };

  kj::Promise<void> runOpenSession(OpenSessionContext context);
  template <typename Interface>
  typename Interface::Client guarded(capnp::Capability::Client inner) {
    return guardCapability(kj::mv(inner), capnp::Schema::from<Interface>(), peer_,
                           endpoint_->statistics)
        .template castAs<Interface>();
  }
  // Throws unless this replica leads, and is the server that the peer has expected.
  std::shared_ptr<Core> servingCore() const {
    auto core = endpoint_->leading();
    requireSameIdentity();
    return core;
  }
  template <typename Interface>
  kj::Promise<void> offer(auto context, capnp::Capability::Client service) {
    context.getResults().setService(guarded<Interface>(kj::mv(service)));
    return endpoint_->leading()->leader.guard(kj::READY_NOW);
  }

  std::shared_ptr<Endpoint> endpoint_;
  const Peer peer_;
  const std::shared_ptr<bool> served_;
  std::shared_ptr<SessionTie> tie_;
  const std::shared_ptr<OneWayHandler> oneWay_;
  ConnectionLimit::Slot slot_{endpoint_->connections};
  bool hasSession_ = false;
  ServerPeer serverPeer_{endpoint_->serverPeers, peer_};
  std::optional<uint64_t> greetedIn_;  // the term that `hello` has told
  FeatureLevel peerLevel_ = 0;         // the highest that the peer has reported in `hello`
  std::string mismatch_;               // why this is not the server that `hello` has expected
  MapPublisher::Pin mapPin_;           // the RPC system keeps this object until the connection ends
  std::shared_ptr<uint32_t> waiting_ = std::make_shared<uint32_t>(0);
};

void MdsRpc::checkExpected(const FileSystemId& expected, const FileSystemId& own) {
  mismatch_.clear();
  if (expected.uuid.size() > kUuidBytesMax ||
      expected.uuid.find_first_not_of("0123456789abcdef-") != std::string::npos)
    KJ_FAIL_REQUIRE("the expected UUID is malformed");
  mismatch_ = identityMismatch(expected, own);
  if (mismatch_.empty()) return;
  keeper().logRefusal(
      peer_.host,
      fmt::format("refusing {}, which expects another MDT at this address: {}; if this server is "
                  "meant to be a replica, stop it, format its target with mkfs.trainfs --mdt "
                  "--replica and run tfs mds add",
                  peer_.host, mismatch_));
}

kj::Promise<void> MdsRpc::runOpenSession(OpenSessionContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto request = context.getParams().getRequest();
  OpenedSession opened;
  const FeatureLevel peerLevel = peerLevel_;
  const LevelService::Joining joining(core->cluster.levels, peerLevel);
  if (auto wrong = endpoint_->wrongFsname(text(request.getFsname())); !wrong.empty()) {
    opened = {.error = EINVAL, .message = wrong};
  } else if (auto tooOld = core->cluster.levels.refusal(peerLevel); !tooOld.empty()) {
    opened = {.error = EPROTO, .message = tooOld};
  } else if (auto denied = refusalOfSession(*core, peer_); denied.error != 0) {
    opened = std::move(denied);
  } else if (request.getClientName().size() > kTextBytesMax || !request.hasCallback()) {
    opened = {.error = EINVAL,
              .message = "a session needs a callback and a name of at most 1024 bytes"};
  } else if (request.getOpens().size() > kOpensPerSessionMax) {
    opened = {.error = EINVAL, .message = "too many open files"};
  } else if (request.getLocks().size() > kLocksClaimedMax) {
    opened = {.error = EINVAL, .message = "too many locks"};
  } else if (request.getCreates().size() > kSlotsPerSession) {
    opened = {.error = EINVAL, .message = "too many unacknowledged requests"};
  } else if (request.getResumeId() == 0 && !slot_.tryTake()) {
    opened = {.error = EAGAIN, .message = endpoint_->connections.fullMessage()};
    endpoint_->connections.refused(peer_.host, opened.message);
  } else {
    slot_.take();
    opened = co_await openOrResume(core, peer_, request);
  }
  auto out = context.getResults(kHandshakeSize).initOpened();
  encodeRefusal(opened, out);
  if (!opened.session) co_return;
  *served_ = hasSession_ = true;
  auto& session = *opened.session;
  session.highestLevel = peerLevel;
  if (request.getNode().size() <= kOstTextBytesMax) session.node = text(request.getNode());
  out.setSession(makeSessionRpc(core, opened.session, opened.attachment));
  out.setId(session.id.value);
  out.setEpoch(session.epoch);
  out.setWritesBack(session.writesBack && request.getWritesBack());
  out.setTerm(endpoint_->leadingTerm());
  out.setTermMilliseconds(core->leader.options.clientTerm / kj::MILLISECONDS);
  auto removed = out.initRemoved(opened.removed.size());
  for (uint32_t i = 0; i < opened.removed.size(); ++i) removed.set(i, opened.removed[i].value);
  tie_->tieMain(core, opened, peer_, request, out);
  core->service.subscribeToMap(opened, request, out, mapPin_);
}

kj::Promise<void> MdsRpc::registerOst(RegisterOstContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  const FeatureLevel peerLevel = peerLevel_;
  if (auto tooOld = core->cluster.levels.refusal(peerLevel); !tooOld.empty())
    co_return encodeRefusal(Refusal{EPROTO, tooOld}, context.getResults());
  const LevelService::Joining joining(core->cluster.levels, peerLevel);
  const uint32_t index = context.getParams().getRequest().getIndex();
  auto params = context.getParams();
  std::optional<capnp::MallocMessageBuilder> copy;
  if (mayBeNewerThanMdt(core->leader.store, params.getRequest()) &&
      core->cluster.ostCommits.lossOf(params.getRequest()) !=
          OstCommitTracker::Loss::kSingleCopies) {
    copy.emplace().setRoot(params);
    auto accepting = copy->getRoot<rpc::Mds::RegisterOstParams>();
    accepting.getRequest().setOlderCopy(true);
    params = accepting.asReader();
  }
  bool leased = co_await mds::registerOst(endpoint_, peer_, params, context.getResults());
  if (!leased) co_return;
  *served_ = true;
  slot_.take();
  serverPeer_.identify("oss", ostName(core->leader.fsname, index));
  core->cluster.levels.ostRegistered(index, peerLevel);
}

kj::Promise<void> MdsRpc::evictSession(EvictSessionContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto session = core->clients.sessions.find({context.getParams().getSession()});
  if (!session) co_return;
  core->service.evict(session, ("an administrator at " + peer_.host + " requested it").c_str());
  while (core->clients.sessions.find(session->id) == session) co_await session->changed.wait();
}

// ---- the changelog ----

kj::Promise<void> MdsRpc::changelog(ChangelogContext context) {
  auto core = endpoint_->leading();
  auto params = context.getParams();
  auto read = [first = params.getFirst(), most = params.getMost()](const View& view) {
    return ChangelogService::read(view, first, most);
  };
  auto reply = [context](ChangelogService::Changes&& found) mutable {
    auto results = context.getResults();
    auto out = results.initChanges(found.changes.size());
    for (size_t i = 0; i < found.changes.size(); ++i) encode(found.changes[i], out[i]);
    results.setLast(found.last);
  };
  return core->leader.guard(core->leader.readers.scan(read).then(std::move(reply)));
}

kj::Promise<void> MdsRpc::changelogUsers(ChangelogUsersContext context) {
  auto core = endpoint_->leading();
  auto [users, last] = core->upkeep.changelog.users();
  auto results = context.getResults();
  auto now = core->mutations.choices.now().seconds;
  auto out = results.initUsers(users.size());
  for (size_t i = 0; i < users.size(); ++i) {
    out[i].setId(users[i].id);
    out[i].setName(users[i].name.c_str());
    out[i].setCleared(users[i].cleared);
    out[i].setIdleSeconds(now - users[i].lastUse.seconds);
  }
  results.setLast(last);
  return core->leader.guard(kj::READY_NOW);
}

kj::Promise<void> MdsRpc::registerChangelog(RegisterChangelogContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto user = co_await core->upkeep.changelog.add(std::string(text(context.getParams().getName())));
  context.getResults().setError(user.errnoOrZero());
  if (user) context.getResults().setUser(*user);
}

kj::Promise<void> MdsRpc::deregisterChangelog(DeregisterChangelogContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto done = co_await core->upkeep.changelog.remove(context.getParams().getUser());
  context.getResults().setError(done.errnoOrZero());
}

kj::Promise<void> MdsRpc::clearChangelog(ClearChangelogContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto params = context.getParams();
  auto done = co_await core->upkeep.changelog.clear(params.getUser(), params.getUpTo());
  context.getResults().setError(done.errnoOrZero());
}

// ---- quotas ----

kj::Promise<void> MdsRpc::quotas(QuotasContext context) {
  auto core = endpoint_->leading();
  auto params = context.getParams();
  auto kind = decode(params.getKind());
  const uint32_t first = params.getFirst();
  const auto access = quotaAccessOf(*core, peer_, hasSession_, kind, first);
  const uint32_t most = std::min(params.getMost(), access == QuotaAccess::kAll ? UINT32_MAX : 1);
  if (access == QuotaAccess::kNone && most != 0) {
    const char* reason = "only root sees the quotas of others; ask through a mount point";
    core->leader.statistics.accessDenied.add();
    auth::auditRefusal(peer_.actor(), "Mds.quotas", reason);
    return kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__,
                         kj::str(auth::kAccessDenied, reason));
  }
  auto view = core->leader.store.snapshot();
  auto found = mds::quotas(*view, kind, first, most);
  if (access != QuotaAccess::kAll && !found.empty() && found.front().id != first) found.clear();
  auto grace = quotaGrace(*view, kind);
  auto results = context.getResults();
  auto out = results.initQuotas(found.size());
  for (size_t i = 0; i < found.size(); ++i) encode(found[i], out[i]);
  results.setGraceBytesSeconds(grace.bytesSeconds);
  results.setGraceInodesSeconds(grace.inodesSeconds);
  return core->leader.guard(kj::READY_NOW);
}

kj::Promise<void> MdsRpc::setQuota(SetQuotaContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto params = context.getParams();
  auto quota = params.getQuota();
  auto outcome =
      co_await core->mutations.commands.run(SetQuotaOp{.kind = decode(params.getKind()),
                                                       .id = quota.getId(),
                                                       .bytesSoft = quota.getBytes().getSoft(),
                                                       .bytesHard = quota.getBytes().getHard(),
                                                       .inodesSoft = quota.getInodes().getSoft(),
                                                       .inodesHard = quota.getInodes().getHard()});
  context.getResults().setError(outcome.error);
}

kj::Promise<void> MdsRpc::setQuotaGrace(SetQuotaGraceContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto params = context.getParams();
  auto outcome = co_await core->mutations.commands.run(
      SetQuotaGraceOp{.kind = decode(params.getKind()),
                      .bytesSeconds = params.getBytesSeconds(),
                      .inodesSeconds = params.getInodesSeconds()});
  context.getResults().setError(outcome.error);
}

// ---- replicas of this MDT ----

kj::Promise<void> MdsRpc::replica(ReplicaContext context) {
  endpoint_->requireRunning();
  auto params = context.getParams();
  auto results = context.getResults();
  auto& self = endpoint_->identity.self;
  bool ours = text(params.getFsname()) == endpoint_->fsname &&
              params.getMdtIndex() == endpoint_->mdtIndex && params.getTo() == self.id;
  if (!ours) {
    encodeRefusal(Refusal{EINVAL, "this address now belongs to a different target"}, results);
    return kj::READY_NOW;
  }
  const auto from = decode(params.getFrom());
  const auto wrong = params.hasIdentity()
                         ? keeper().refusalOfReplica(decodeFileSystemId(params.getIdentity()))
                         : keeper().superseded();
  if (!wrong.empty()) {
    keeper().logRefusal(from.address, "refusing the replica at " + from.address + ": " + wrong);
    encodeRefusal(Refusal{EINVAL, wrong}, results);
    return kj::READY_NOW;
  }
  serverPeer_.identify("replica", from.address);
  results.setReplica(makeReplicaRpc(endpoint_, from, *oneWay_));
  results.setTakesOneWay(true);
  return kj::READY_NOW;
}

kj::Promise<void> MdsRpc::replicas(ReplicasContext context) {
  endpoint_->requireRunning();
  auto& replica = endpoint_->replica;
  auto status = context.getResults().initStatus();
  encode(endpoint_->identity.self, status.initSelf());
  status.setFsname(endpoint_->fsname.c_str());
  status.setMdtIndex(endpoint_->mdtIndex);
  if (auto leader = replica.leader()) status.setLeader(leader->id);
  auto members = replica.members();
  encode(members, status.initMembers(members.size()));
  status.setAppliedIndex(replica.appliedIndex());
  status.setTerm(replica.term());
  encodeFileSystemId(keeper().report(*endpoint_->store.snapshot()), status.initIdentity());
  return kj::READY_NOW;
}

kj::Promise<void> MdsRpc::addReplica(AddReplicaContext context) {
  Waiting waiting(waiting_);
  auto refusal = [core = endpoint_->leading()](FeatureLevel highest) {
    return core->cluster.levels.refusal(highest);
  };
  auto answer = co_await endpoint_->membership.add(
      std::string(text(context.getParams().getAddress())), refusal);
  // The next thing may be that the only server goes which the other MDTs know.
  if (auto core = endpoint_->core; core && answer.error == 0)
    co_await core->cluster.mdts.othersLearned();
  encodeRefusal(answer, context.getResults());
}

kj::Promise<void> MdsRpc::removeReplica(RemoveReplicaContext context) {
  Waiting waiting(waiting_);
  const auto answer = co_await endpoint_->membership.remove(context.getParams().getReplica());
  encodeRefusal(answer, context.getResults());
}

kj::Promise<void> MdsRpc::handOver(HandOverContext context) {
  servingCore();
  Waiting waiting(waiting_);
  const auto answer = co_await endpoint_->membership.handOver(context.getParams().getReplica());
  encodeRefusal(answer, context.getResults());
}

// ---- other MDTs ----

kj::Promise<void> MdsRpc::registerMdt(RegisterMdtContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  auto params = context.getParams();
  auto results = context.getResults();
  auto in = params.getStatus();
  auto refuse = [&](int error, const std::string& message) {
    auto name = fmt::format("{}-MDT{:04x}", core->leader.fsname, in.getIndex());
    core->cluster.refusedTargets.add(text(in.getUuid()),
                                     {name, peer_.host, message, core->leader.timer.now()});
    results.setError(error);
    results.setMessage(message.c_str());
  };
  if (auto wrong = endpoint_->wrongFsname(text(params.getFsname())); !wrong.empty())
    co_return refuse(EINVAL, wrong);
  if (core->leader.mdtIndex != 0) co_return refuse(EINVAL, "this server does not serve MDT0000");
  if (auto tooOld = core->cluster.levels.refusal(peerLevel_); !tooOld.empty())
    co_return refuse(EPROTO, tooOld);
  MdtRecord record{
      .index = static_cast<uint16_t>(in.getIndex()), .id = params.getId(), .servers = {}};
  const uint16_t index = record.index;
  auto identity = decodeFileSystemId(params.getIdentity());
  // An MDT learns the UUID only after it has registered. Until then its ID vouches for it.
  if (params.hasIdentity() && identity.uuid.empty()) identity.uuid = keeper().own().uuid;
  if (auto wrong = keeper().refusalOfMdt(index, identity);
      !wrong.empty() && !core->cluster.mdts.isTaken(index, record.id)) {
    keeper().logRefusal(peer_.host, fmt::format("refusing MDT{:04x} at {}: {}; stop that server",
                                                index, peer_.host, wrong));
    co_return refuse(ESTALE, wrong);
  }
  if (params.getServers().size() > kMdtServersMax) co_return refuse(EINVAL, "too many servers");
  for (auto server : params.getServers()) record.servers.emplace_back(text(server));
  auto good = co_await core->cluster.mdts.heard(
      std::move(record),
      {in.getIndex(), std::string(text(in.getUuid())), std::string(text(in.getAddress())),
       decodeSpace(in), true, decodeConnections(in.getConnections())});
  if (good.errnoOrZero() == EEXIST) {
    const auto wrong = fmt::format(
        "MDT{:04x} is already registered with different metadata; choose another --index, or "
        "format a further replica with --replica",
        index);
    keeper().logRefusal(peer_.host, fmt::format("refusing an MDT at {}: {}", peer_.host, wrong));
    co_return refuse(EEXIST, wrong);
  }
  if (!good) co_return refuse(good.errnoOrZero(), "malformed registration");
  core->cluster.refusedTargets.accepted(text(in.getUuid()));
  keeper().learn(index, identity);
  serverPeer_.identify("mdt", fmt::format("{}-MDT{:04x}", core->leader.fsname, index));
  results.setPolicy(bytes(policyFor(keyring(), peer_, params.getPolicyVersion())));
  auto mdts = core->cluster.mdts.addresses();
  encode(mdts, results.initMdts(mdts.size()));
  results.setFeatureLevel(core->cluster.levels.stored().level);
  if (auto root = findInode(*core->leader.store.snapshot(), kRootInode))
    results.setLayout(bytes(root->layout));
}

kj::Promise<void> MdsRpc::peer(PeerContext context) {
  auto core = endpoint_->leading();
  if (!endpoint_->wrongFsname(text(context.getParams().getFsname())).empty())
    context.getResults().setError(EINVAL);
  else
    context.getResults().setPeer(
        makePeerRpc(leaderOf(core), core->cluster.mdts, core->crossMdt.participant, *core->totals,
                    *core->trash, *core->trashSpace));
  return kj::READY_NOW;
}

kj::Promise<void> MdsRpc::config(ConfigContext context) {
  auto core = endpoint_->leading();
  if (core->leader.mdtIndex != 0)
    context.getResults().setError(EINVAL);
  else
    context.getResults().setKeeper(guarded<rpc::ConfigKeeper>(
        makeConfigRpc(leaderOf(core), core->osts, core->cluster.config)));
  return kj::READY_NOW;
}

kj::Promise<void> MdsRpc::chainKeeper(ChainKeeperContext context) {
  auto core = endpoint_->leading();
  if (core->leader.mdtIndex != 0)
    context.getResults().setError(EINVAL);
  else
    context.getResults().setKeeper(makeChainKeeper(leaderOf(core), core->osts));
  return kj::READY_NOW;
}

kj::Promise<void> MdsRpc::statistics(StatisticsContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  std::vector<uint32_t> indexes;
  for (uint32_t index : context.getParams().getOsts()) indexes.push_back(index);
  auto figures = co_await figuresOf(core->osts, core->leader.timer, std::move(indexes));
  auto results = context.getResults();
  results.setMdt(
      (core->leader.statistics.text() + recentHostCounters() + core->leader.options.disk())
          .c_str());
  auto osts = results.initOsts(figures.size());
  for (size_t i = 0; i < figures.size(); ++i) {
    osts[i].setError(figures[i].error);
    if (figures[i].error == 0)
      appendHostValue(figures[i].text, "mds_clock_ms",
                      millisecondsOf(core->leader.options.wallClock()));
    osts[i].setText(figures[i].text.c_str());
  }
}

kj::Promise<void> MdsRpc::upgrade(UpgradeContext context) {
  Waiting waiting(waiting_);
  auto core = endpoint_->leading();
  co_await runUpgradeStep(core->cluster.levels, endpoint_->mdtIndex, context.getParams(),
                          context.getResults());
}

}  // namespace

rpc::Mds::Client makeMdsRpc(std::shared_ptr<Endpoint> endpoint, Peer peer,
                            std::shared_ptr<bool> served, std::shared_ptr<SessionTie> tie,
                            std::shared_ptr<OneWayHandler> oneWay) {
  return kj::heap<MdsRpc>(std::move(endpoint), std::move(peer), std::move(served), std::move(tie),
                          std::move(oneWay));
}

}  // namespace trainfs::mds
