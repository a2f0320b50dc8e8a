#include "mds/server/rpc/session_rpc.h"

#include <algorithm>
#include <cstring>

#include "auth/keyring.h"
#include "mds/maintenance/buckets/bucket_service.h"
#include "mds/maintenance/relocation/move_wire.h"
#include "mds/maintenance/totals/totals_service.h"
#include "mds/maintenance/trash/trash_service.h"
#include "mds/maintenance/trees/tree_service.h"
#include "mds/readers/touch.h"
#include "mds/replica/net/wire.h"
#include "mds/server/restricted/restricted_session.h"
#include "mds/server/rpc/activity_rpc.h"
#include "mds/server/rpc/stored_reads.h"
#include "mds/server/service/grant_era_service.h"
#include "mds/server/service/relocation_services.h"
#include "mds/state/accounting/project_space.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/snapshot_pins.h"
#include "protocol/operation_wire.h"
#include "striping/layout_record.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

// What most answers take; larger ones get more. Not told, Cap'n Proto begins each with 8 KiB of
// zeros.
constexpr capnp::MessageSize kAnswerSize{128, 0};

class SessionRpc final : public rpc::Session::Server {
 public:
  SessionRpc(const std::shared_ptr<Core>& core, std::shared_ptr<Session> session,
             uint64_t attachment)
      : leader_(leaderOf(core)),
        operations_(core->operations),
        service_(core->service),
        clients_(core->clients),
        relocation_(*core->relocation),
        trees_(*core->trees),
        totals_(*core->totals),
        trash_(*core->trash),
        buckets_(*core->buckets),
        grantEras_(*core->grantEras),
        osts_(core->osts),
        mdts_(core->cluster.mdts),
        choices_(core->mutations.choices),
        activity_(*core->activity),
        session_(std::move(session)),
        attachment_(attachment) {}
  ~SessionRpc() {
    if (leader_->isStopped()) return;
    service_.detached(*session_, attachment_);
    buckets_.tasks.detached(session_->id, attachment_);
  }

  // Every call runs under Leadership::guard(), unless it returns finished(). Cap'n Proto forks the
  // promise of every call that may not be cancelled. A finished one may be.
  DispatchCallResult dispatchCall(
      uint64_t interface, uint16_t method,
      capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer> context) override {
    callIsFinished_ = false;
    auto result = rpc::Session::Server::dispatchCall(interface, method, context);
    if (!callIsFinished_) result.promise = leader_->guard(kj::mv(result.promise));
    result.allowCancellation |= callIsFinished_;
    return result;
  }

  kj::Promise<void> execute(ExecuteContext context) override;
  kj::Promise<void> lookup(LookupContext context) override;
  kj::Promise<void> getattr(GetattrContext context) override;
  kj::Promise<void> readdir(ReaddirContext context) override;
  kj::Promise<void> open(OpenContext context) override;
  kj::Promise<void> release(ReleaseContext context) override;
  kj::Promise<void> releaseMany(ReleaseManyContext context) override;
  kj::Promise<void> end(EndContext context) override {
    return service_.end(session_, context.getParams().getSettled());
  }
  kj::Promise<void> instantiate(InstantiateContext context) override;
  kj::Promise<void> lock(LockContext context) override;
  kj::Promise<void> testLock(TestLockContext context) override;
  kj::Promise<void> wrote(WroteContext context) override;
  kj::Promise<void> grew(GrewContext context) override;
  kj::Promise<void> bufferWrites(BufferWritesContext context) override;
  kj::Promise<void> pinSnapshot(PinSnapshotContext context) override;
  kj::Promise<void> snapshotMounts(SnapshotMountsContext context) override;
  kj::Promise<void> unlock(UnlockContext context) override;
  kj::Promise<void> readlink(ReadlinkContext context) override {
    requireLive();
    return orFinished(reads_.readlink(context));
  }
  kj::Promise<void> read(ReadContext context) override {
    requireLive();
    return orFinished(reads_.read(context));
  }
  kj::Promise<void> getxattr(GetxattrContext context) override;
  kj::Promise<void> listxattr(ListxattrContext context) override {
    requireLive();
    return orFinished(reads_.listxattr(context));
  }
  kj::Promise<void> statfs(StatfsContext context) override;
  kj::Promise<void> renew(RenewContext context) override;
  kj::Promise<void> map(MapContext context) override;
  kj::Promise<void> useChains(UseChainsContext context) override;
  kj::Promise<void> names(NamesContext context) override;
  kj::Promise<void> holdDirectory(HoldDirectoryContext context) override;
  kj::Promise<void> executeBatch(ExecuteBatchContext context) override;
  kj::Promise<void> beginMove(BeginMoveContext context) override {
    return relocate(context, session_->access == nullptr);
  }
  kj::Promise<void> continueMove(ContinueMoveContext context) override { return relocate(context); }
  kj::Promise<void> commitMove(CommitMoveContext context) override {
    return relocate(context, session_->access == nullptr);
  }
  kj::Promise<void> cloneFile(CloneFileContext context) override {
    return relocate(context, session_->access.get());
  }
  kj::Promise<void> treeStep(TreeStepContext context) override {
    auto inFlight = kj::heap<InFlight>(*this, Call::kExecute);
    co_await trees_.serve(session_, context);
    inFlight->answered(context.getResults().getError());
    requireLive();
  }
  kj::Promise<void> trashStep(TrashStepContext context) override {
    auto inFlight = kj::heap<InFlight>(*this, Call::kExecute);
    co_await trash_.serve(session_, context);
    inFlight->answered(context.getResults().getError());
    requireLive();
  }
  kj::Promise<void> directoryTotals(DirectoryTotalsContext context) override {
    auto inFlight = kj::heap<InFlight>(*this, Call::kStatfs);
    co_await totals_.serve(session_, context);
    inFlight->answered(context.getResults().getError());
  }
  kj::Promise<void> restore(RestoreContext context) override;
  kj::Promise<void> bucketCall(BucketCallContext context) override {
    requireLive();
    return buckets_.serve(session_, context).then([this] { requireLive(); });
  }
  kj::Promise<void> endMove(EndMoveContext context) override { return relocate(context); }
  kj::Promise<void> currentLayout(CurrentLayoutContext context) override {
    return relocate(context);
  }
  kj::Promise<void> extendLayout(ExtendLayoutContext context) override { return relocate(context); }
  kj::Promise<void> reportHeat(ReportHeatContext context) override {
    requireLive();
    context.getResults().setError(relocation_.tiers.reportHeat(context.getParams().getReads()));
    return finished();
  }
  kj::Promise<void> reportActivity(ReportActivityContext context) override {
    requireLive();
    if (auto notices = activity::decodeLossNotices(context.getParams().getReport())) {
      clients_.leases.holds().takeLossNotices(*session_, *std::move(notices));
      return finished();
    }
    takeActivityReport(*leader_, activity_, osts_, *session_, context.getParams().getReport(),
                       context.getResults(capnp::MessageSize{32, 0}).getReply());
    return finished();
  }
  // Only restricted keys need grants.
  kj::Promise<void> grant(GrantContext context) override {
    requireLive();
    const auto count = context.getParams().getInodes().size();
    KJ_REQUIRE(count <= rpc::GRANTS_MAX, "too many files in one request", count);
    context.getResults().initGrants(count);
    return finished();
  }
  kj::Promise<void> revokeWriteGrants(RevokeWriteGrantsContext context) override {
    requireLive();
    if (revocations_ >= kSlotsPerSession)
      kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many pending revocations"));
    ++revocations_;
    KJ_DEFER(--revocations_);
    const int error = co_await grantEras_.revoke();
    context.getResults().setError(error);
  }

 private:
  // Counts a request of the session while it is worked on.
  class InFlight : public Timed {
   public:
    InFlight(SessionRpc& rpc, Call call)
        : Timed(rpc.leader_->statistics, call), session_(rpc.session_) {
      rpc.requireLive();
      KJ_REQUIRE(!session_->isIdle(), "an idle session must renew its lease first");
      if (session_->requestsInFlight >= kSlotsPerSession)
        kj::throwFatalException(
            KJ_EXCEPTION(OVERLOADED, "too many pending requests in one session"));
      ++session_->requestsInFlight;
    }
    ~InFlight() { --session_->requestsInFlight; }
    KJ_DISALLOW_COPY_AND_MOVE(InFlight);

   private:
    std::shared_ptr<Session> session_;
  };

  // An error can mean that the session has ended meanwhile. The client then asks in its next one.
  kj::Promise<void> relocate(auto context, auto... more) {
    requireLive();
    return serve(relocation_.moves, session_->id, context, more...).then([this] { requireLive(); });
  }
  // For a call whose reply is complete. Most calls are, and this spares them several promises.
  kj::Promise<void> finished() {
    callIsFinished_ = leader_->isConfirmed();
    return kj::READY_NOW;
  }
  // For a request that changes state: see RequestOrder::enter() and Readers::prefetch().
  auto awaitTurn(auto touch, const auto& subject) {
    return session_->order.enter(leader_->readers.prefetch(touch, subject));
  }
  kj::Promise<void> orFinished(StoredReads::Pending pending) {
    return pending ? *std::move(pending) : finished();
  }
  void requireLive() const;
  // Encoded, or empty if the client has the present one.
  std::string newerPolicy(uint64_t knownVersion) const;

  void logChange(size_t kind, int error, std::chrono::nanoseconds took) const;

  kj::Promise<void> runLookup(LookupContext context, kj::Own<InFlight> inFlight);
  kj::Promise<void> runGetattr(GetattrContext context, kj::Own<InFlight> inFlight);
  kj::Promise<void> describeHeat(GetxattrContext context);

  // Ahead of the reply, for a client with a partial map.
  void sendChainsOf(const Node& node) {
    service_.maps().useLayout(session_->id, node.layoutRecord);
    service_.maps().sendUsed(session_->id);
  }
  void sendChainsOf(const DirPage& page) {
    if (!service_.maps().hasPartialMap(session_->id)) return;
    for (const auto& entry : page.entries)
      service_.maps().useLayout(session_->id, entry.node.layoutRecord);
    service_.maps().sendUsed(session_->id);
  }

  // Last of all. For results with the fields error and took.
  static void finish(Timed& timed, int error, auto results) {
    timed.answered(error);
    results.setError(error);
    results.setTook(timed.took().count());
  }
  // And node.
  void answer(InFlight& inFlight, const Result<Node>& node, auto results) {
    if (node) sendChainsOf(*node);
    if (node) encode(*node, results.initNode());
    finish(inFlight, node.errnoOrZero(), results);
  }
  void answer(InFlight& inFlight, const LookedUp& found, auto results) {
    results.setKeepName(found.keepName);
    answer(inFlight, found.node, results);
  }

  const LeadershipPtr leader_;
  Operations& operations_;
  SessionService& service_;
  ClientState& clients_;
  RelocationServices& relocation_;
  TreeService& trees_;
  TotalsService& totals_;
  TrashService& trash_;
  BucketService& buckets_;
  GrantEraService& grantEras_;
  OstTable& osts_;
  MdtTable& mdts_;
  Choices& choices_;
  ActivityState& activity_;
  bool isAnnouncingBuffers_ = false;
  std::shared_ptr<Session> session_;
  const uint64_t attachment_;
  uint32_t revocations_ = 0;  // pending; they take no slot
  StoredReads reads_{leader_->readers, leader_->statistics};
  bool callIsFinished_ = false;
};

// What a lost connection still brings is answered over the new one. Done here, too, it might come
// late: a release would take away what was opened since.
void SessionRpc::requireLive() const {
  leader_->requireServing();
  if (session_->ending)
    kj::throwFatalException(
        KJ_EXCEPTION(DISCONNECTED, "this session has ended", session_->id.value));
  session_->requireAttachment(attachment_);
}

std::string SessionRpc::newerPolicy(uint64_t knownVersion) const {
  if (!leader_->options.keyring) return {};
  const auto policy = leader_->options.keyring->policy();
  if (policy->version <= knownVersion) return {};
  const auto& key = session_->actor.key;
  if (key && key->role == auth::Role::kAdmin) return auth::encodePolicy(*policy);
  return auth::encodePolicy(policy->forClients());
}

// Level debug tells of changes that failed, trace of all.
void SessionRpc::logChange(size_t kind, int error, std::chrono::nanoseconds took) const {
  auto level = error != 0 ? spdlog::level::debug : spdlog::level::trace;
  if (!spdlog::should_log(level)) return;
  spdlog::log(level, "{} for {}: {} after {} us", changeName(kind), session_->clientName,
              error != 0 ? std::strerror(error) : "done", took.count() / 1000);
}

kj::Promise<void> SessionRpc::execute(ExecuteContext context) {
  InFlight inFlight(*this, Call::kExecute);
  auto params = context.getParams();
  KJ_REQUIRE(params.getSlot() < kSlotsPerSession, "invalid request slot", params.getSlot());
  ChangeRequest request{.slot = params.getSlot(),
                        .sequence = params.getSequence(),
                        .identity = decode(params.getIdentity()),
                        .removal = params.getIdentity().getRemoval()};
  auto kind = std::min<size_t>(params.getOp().which(), Statistics::kChangesMax - 1);
  auto good = decode(params.getOp(), request);
  context.releaseParams();
  if (auto turn = awaitTurn(touchOperation, request.op)) {
    co_await *turn;
    requireLive();
  }
  ChangeReply reply{.error = good.errnoOrZero()};
  if (good) co_await operations_.execute(session_, std::move(request), reply);
  auto took = inFlight.took();
  inFlight.answered(reply.error, reply.time);
  leader_->statistics.changes[kind].add(took, reply.error != 0, reply.time);
  logChange(kind, reply.error, took);
  if (reply.sessionOver)
    service_.evict(session_, "it reused a request slot with an old sequence number");
  // What an ended session has done nobody knows any more, so an error may be what that has left.
  if (reply.error != 0) requireLive();
  auto results = context.getResults(kAnswerSize);
  results.setTook(took.count());
  results.setDisk(reply.time.disk.count());
  auto out = results.initReply();
  out.setError(reply.error);
  out.setExisted(reply.existed);
  out.setKeepName(reply.keepName);
  out.setKeepNames(reply.keepNames);
  out.setRemoved(reply.removed.value);
  if (reply.node) sendChainsOf(*reply.node);
  if (reply.node) encode(*reply.node, out.initNode());
  if (reply.exchanged) encode(*reply.exchanged, out.initExchanged());
  auto directories = out.initDirectories(reply.directories.size());
  for (size_t i = 0; i < reply.directories.size(); ++i)
    encode(reply.directories[i], directories[i]);
}

kj::Promise<void> SessionRpc::holdDirectory(HoldDirectoryContext context) {
  requireLive();
  auto params = context.getParams();
  const HoldRequest request{{params.getDirectory()}, params.getUid(), params.getGid(),
                            params.getNumbers(), params.getWritesBehind(), params.getIfAlone()};
  const auto grant = co_await operations_.holdDirectory(session_, request);
  auto results = context.getResults();
  results.setError(grant.errnoOrZero());
  if (!grant) co_return;
  results.setFirst(grant->first.value);
  results.setAllKinds(grant->allKinds);
  results.setForSubdirectories(grant->forSubdirectories);
  results.setWithRenames(grant->withRenames);
  results.setRoom(grant->room);
  results.initNow().setSeconds(grant->now.seconds);
  results.getNow().setNanoseconds(grant->now.nanoseconds);
  auto layouts = results.initLayouts(grant->layouts.size());
  for (size_t i = 0; i < grant->layouts.size(); ++i)
    layouts.set(i, bytes(striping::encodeLayout(grant->layouts[i])));
}

kj::Promise<void> SessionRpc::executeBatch(ExecuteBatchContext context) {
  InFlight inFlight(*this, Call::kExecute);
  auto params = context.getParams();
  KJ_REQUIRE(params.getSlot() < kSlotsPerSession, "invalid request slot", params.getSlot());
  BatchRequest request{params.getSlot(), params.getSequence(),
                       wire::decodeChanges(params.getChanges())};
  context.releaseParams();
  if (auto turn = awaitTurn(touchBatch, request.changes)) {
    co_await *turn;
    requireLive();
  }
  const auto reply = co_await operations_.executeBatch(session_, std::move(request));
  if (reply.error == ESTALE)
    service_.evict(session_, "it reused a request slot with an old sequence number");
  if (reply.error != 0) requireLive();
  if (reply.error != 0 && reply.error != E2BIG)
    spdlog::error("a batch of asynchronous changes from {} failed: {}", session_->clientName,
                  std::strerror(reply.error));
  auto results = context.getResults();
  results.setRetimed(reply.retimed);
  results.initNow().setSeconds(reply.now.seconds);
  results.getNow().setNanoseconds(reply.now.nanoseconds);
  auto reports = results.initReports(reply.reports.size());
  for (size_t i = 0; i < reply.reports.size(); ++i) {
    reports[i].setError(reply.reports[i].errnoOrZero());
    if (reply.reports[i]) encode(*reply.reports[i], reports[i].initNode());
  }
  finish(inFlight, reply.error, results);
}

kj::Promise<void> SessionRpc::lookup(LookupContext context) {
  auto inFlight = kj::heap<InFlight>(*this, Call::kLookup);
  auto params = context.getParams();
  auto found = operations_.lookupAtOnce(*session_, {params.getParent()}, text(params.getName()));
  if (!found) return runLookup(context, kj::mv(inFlight));
  answer(*inFlight, *found, context.getResults(kAnswerSize));
  return finished();
}

kj::Promise<void> SessionRpc::runLookup(LookupContext context, kj::Own<InFlight> inFlight) {
  auto params = context.getParams();
  auto found = co_await operations_.lookup(session_, {params.getParent()}, text(params.getName()));
  answer(*inFlight, found, context.getResults(kAnswerSize));
}

kj::Promise<void> SessionRpc::getattr(GetattrContext context) {
  auto inFlight = kj::heap<InFlight>(*this, Call::kGetattr);
  auto params = context.getParams();
  if (params.getFilling()) return runGetattr(context, kj::mv(inFlight));
  auto node = operations_.getattrAtOnce(*session_, {params.getInode()});
  if (!node) return runGetattr(context, kj::mv(inFlight));
  answer(*inFlight, *node, context.getResults(kAnswerSize));
  return finished();
}

kj::Promise<void> SessionRpc::runGetattr(GetattrContext context, kj::Own<InFlight> inFlight) {
  InodeId inode{context.getParams().getInode()};
  // First, so that what is told of the file's size is not older.
  if (context.getParams().getFilling())
    context.getResults(kAnswerSize).setMayFill(co_await operations_.fill(session_, inode));
  const auto size = context.getParams().getMayEstimate() ? Size::kMayEstimate : Size::kExact;
  answer(*inFlight, co_await operations_.getattr(session_, inode, size),
         context.getResults(kAnswerSize));
}

kj::Promise<void> SessionRpc::readdir(ReaddirContext context) {
  InFlight inFlight(*this, Call::kReaddir);
  auto params = context.getParams();
  auto page = co_await operations_.readdir(session_, {params.getInode()}, params.getCookie(),
                                           std::max(params.getEntriesMax(), 1u),
                                           params.getNamesOnly()  ? Listed::kNames
                                           : params.getWithData() ? Listed::kNodesWithData
                                                                  : Listed::kNodes,
                                           params.getMayOmitSnapshots());
  auto results = context.getResults();
  if (!page) co_return finish(inFlight, page.errnoOrZero(), results);
  sendChainsOf(*page);
  results.setEnd(page->end);
  results.setNext(page->next);
  results.setKeepNames(page->keepNames);
  results.setIsSoleClient(page->isSoleClient);
  results.setClients(page->clients);
  results.setOmitsSnapshots(params.getMayOmitSnapshots());
  if (params.getNamesOnly())
    results.setNames(bytes(page->names));
  else
    encode(*page, results.initEntries(page->entries.size()));
  finish(inFlight, 0, results);
}

kj::Promise<void> SessionRpc::open(OpenContext context) {
  InFlight inFlight(*this, Call::kOpen);
  auto params = context.getParams();
  OpenedFile file{{params.getInode()}, params.getWriting(), params.getExecuting()};
  if (auto turn = awaitTurn(touchNode, file.inode)) {
    co_await *turn;
    requireLive();
  }
  const bool isNewFill = file.writing && buckets_.transfers.opensFill(*session_, file.inode);
  auto node = co_await (isNewFill ? operations_.getattr(session_, file.inode)
                                  : operations_.open(session_, file));
  auto results = context.getResults(kAnswerSize);
  results.setShared(clients_.leases.openers().any(file.inode, session_->id));
  answer(inFlight, node, results);
}

kj::Promise<void> SessionRpc::release(ReleaseContext context) {
  InFlight inFlight(*this, Call::kRelease);
  const InodeId inode{context.getParams().getInode()};
  if (auto turn = awaitTurn(touchInode, inode)) {
    co_await *turn;
    requireLive();
  }
  auto done = co_await operations_.release(session_, inode);
  finish(inFlight, done.errnoOrZero(), context.getResults(kAnswerSize));
}

kj::Promise<void> SessionRpc::releaseMany(ReleaseManyContext context) {
  Timed timed(leader_->statistics, Call::kRelease);
  requireLive();
  auto inodes = context.getParams().getInodes();
  KJ_REQUIRE(inodes.size() <= rpc::RELEASES_MAX, "too many releases in one request", inodes.size());
  std::vector<uint64_t> left;
  for (uint64_t inode : inodes) {
    const auto touch = [inode](const View& view) { touchInode(view, {inode}); };
    const bool mustWait = !session_->order.isEmpty() || !leader_->readers.isInMemory(touch);
    if (mustWait || !operations_.releaseAtOnce(*session_, {inode})) left.push_back(inode);
  }
  auto results = context.getResults(kAnswerSize);
  results.setLeft(kj::arrayPtr(std::as_const(left).data(), left.size()));
  finish(timed, 0, results);
  return finished();
}

kj::Promise<void> SessionRpc::instantiate(InstantiateContext context) {
  InFlight inFlight(*this, Call::kInstantiate);
  auto params = context.getParams();
  if (auto turn = awaitTurn(touchNode, InodeId{params.getInode()})) {
    co_await *turn;
    requireLive();
  }
  auto node =
      co_await operations_.instantiate(session_, {params.getInode()}, params.getComponent());
  answer(inFlight, node, context.getResults(kAnswerSize));
}

kj::Promise<void> SessionRpc::restore(RestoreContext context) {
  requireLive();
  TaskService::Restored restored{.error = EOPNOTSUPP};
  if (const auto params = context.getParams(); buckets_.isActive()) {
    const auto offset =
        params.getWantsPart() ? std::optional(params.getOffsetBytes()) : std::nullopt;
    restored = co_await buckets_.tasks.restore(session_->id, {params.getInode()}, params.getTask(),
                                               offset);
  }
  requireLive();
  auto results = context.getResults(kAnswerSize);
  encodeRefusal(restored, results);
  results.setTask(restored.task);
  if (const auto& arrived = restored.arrived) {
    sendChainsOf(arrived->fill);
    auto out = results.initArrived();
    encode(arrived->fill, out.initFill());
    out.setDataOnMdt(bytes(arrived->dataOnMdt));
    auto numbers = out.initRanges(2 * arrived->ranges.size());
    for (size_t next = 0; const FileRange range : arrived->ranges) {
      numbers.set(next++, range.offsetBytes);
      numbers.set(next++, range.lengthBytes);
    }
  }
  if (restored.error != 0) co_return;
  sendChainsOf(restored.node);
  encode(restored.node, results.initNode());
}

kj::Promise<void> SessionRpc::wrote(WroteContext context) {
  requireLive();
  InodeId inode{context.getParams().getInode()};
  context.getResults().setGoOn(co_await clients_.leases.wrote(session_->id, inode));
}

kj::Promise<void> SessionRpc::grew(GrewContext context) {
  requireLive();
  auto params = context.getParams();
  const bool goOn = co_await clients_.leases.openers().announceWrite(
      session_->id, {params.getInode()}, params.getSizeBytes());
  context.getResults(kAnswerSize).setGoOn(goOn);
}

kj::Promise<void> SessionRpc::bufferWrites(BufferWritesContext context) {
  requireLive();
  if (std::exchange(isAnnouncingBuffers_, true))
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "the same request is pending"));
  KJ_DEFER(isAnnouncingBuffers_ = false);
  const int error = co_await service_.bufferWrites(session_);
  context.getResults(kAnswerSize).setError(error);
}

kj::Promise<void> SessionRpc::pinSnapshot(PinSnapshotContext context) {
  InFlight inFlight(*this, Call::kOpen);
  const auto params = context.getParams();
  const auto sealedAt = co_await service_.pinSnapshot(session_->id, {params.getInode()},
                                                      wire::decodeTime(params.getSealedAt()));
  requireLive();  // An error may only mean that the session has ended.
  inFlight.answered(sealedAt.errnoOrZero());
  auto results = context.getResults(kAnswerSize);
  results.setError(sealedAt.errnoOrZero());
  if (sealedAt) wire::encodeTime(*sealedAt, results.initSealedAt());
}

// A restricted key learns nothing about the mounts of others but their number.
kj::Promise<void> SessionRpc::snapshotMounts(SnapshotMountsContext context) {
  constexpr size_t kNamesMax = 16;
  requireLive();
  const auto pinning =
      sessionsPinning(*leader_->store.snapshot(), {context.getParams().getInode()});
  std::vector<std::string> names;
  for (const SessionId id : pinning) {
    const auto other = clients_.sessions.find(id);
    if (other && names.size() < kNamesMax && (!session_->access || other->keyId == session_->keyId))
      names.push_back(other->clientName);
  }
  auto results = context.getResults();
  results.setCount(pinning.size());
  auto clients = results.initClients(names.size());
  for (size_t i = 0; i < names.size(); ++i) clients.set(i, names[i].c_str());
  return finished();
}

// What waits is not among the requests in flight, of which there are few: it may do so for days.
// The lock service counts it; what waits for other clients to resume is bounded as all that a
// connection was not answered yet.
kj::Promise<void> SessionRpc::lock(LockContext context) {
  requireLive();
  auto params = context.getParams();
  auto wait = params.getWait();
  bool givesUp = params.getGiveUp();
  auto lock = decodeLock(params.getLock());
  context.releaseParams();
  auto results = context.getResults();
  results.setError(lock.errnoOrZero());
  if (!lock) co_return;
  auto& locks = clients_.locks;
  if (wait == 0) {
    co_await locks.settled();
    InFlight inFlight(*this, Call::kLock);
    int error = locks.tryLock(*session_, *lock);
    inFlight.answered(error);
    results.setError(error);
  } else if (givesUp) {
    results.setError(co_await locks.giveUp(session_, *lock, wait));
  } else {
    results.setError(co_await locks.lock(session_, *lock, wait));
  }
}

kj::Promise<void> SessionRpc::unlock(UnlockContext context) {
  Timed timed(leader_->statistics, Call::kUnlock);
  requireLive();
  auto lock = decodeLock(context.getParams().getLock());
  timed.answered(lock.errnoOrZero());
  if (lock) clients_.locks.unlock(*session_, *lock);
  context.getResults().setError(lock.errnoOrZero());
  return finished();
}

kj::Promise<void> SessionRpc::testLock(TestLockContext context) {
  requireLive();
  auto lock = decodeLock(context.getParams().getLock());
  context.releaseParams();
  auto results = context.getResults();
  results.setError(lock.errnoOrZero());
  if (!lock) co_return;
  co_await clients_.locks.settled();
  InFlight inFlight(*this, Call::kTestLock);
  auto conflict = clients_.locks.conflict(*session_, *lock);
  results.setFound(conflict.has_value());
  if (!conflict) co_return;
  // Elsewhere the number means another process.
  if (conflict->session != session_->id) conflict->lock.process = 0;
  encodeLock(conflict->lock, results.initConflict());
}

kj::Promise<void> SessionRpc::getxattr(GetxattrContext context) {
  requireLive();
  if (text(context.getParams().getName()) == tiering::kHeatXattr) return describeHeat(context);
  return orFinished(reads_.getxattr(context));
}

kj::Promise<void> SessionRpc::describeHeat(GetxattrContext context) {
  InFlight inFlight(*this, Call::kGetxattr);
  const InodeId inode{context.getParams().getInode()};
  if (auto pages = leader_->readers.prefetch(touchPath, inode)) co_await *pages;
  const auto value = relocation_.tiers.describeHeat(inode);
  auto results = context.getResults();
  if (value) results.setValue(bytes(*value));
  finish(inFlight, value.errnoOrZero(), results);
}

kj::Promise<void> SessionRpc::names(NamesContext context) {
  requireLive();
  auto params = context.getParams();
  auto after = params.getAfter();
  auto page = co_await operations_.names({params.getInode()}, {params.getRoot()},
                                         {after.getParent(), after.getPlace()});
  auto results = context.getResults();
  results.setError(page.errnoOrZero());
  if (page) encode(*page, results);
}

// Data space is the OSTs', as far as they can be reached; inodes are the MDTs', as MDT0 has heard.
kj::Promise<void> SessionRpc::statfs(StatfsContext context) {
  Timed timed(leader_->statistics, Call::kStatfs);
  requireLive();
  // Most bytes of large files are in the last component.
  const auto layout = inheritedLayout(*leader_->store.snapshot(), kRootInode, mdts_.rootLayout());
  const uint32_t copies =
      layout.components.empty() ? 1 : choices_.copiesFor(layout.components.back());
  Space osts = osts_.totalSpace();
  for (auto field : {&Space::totalBytes, &Space::freeBytes, &Space::availableBytes, &Space::files,
                     &Space::freeFiles})
    osts.*field /= copies;
  Space space = osts;
  auto mdt = mdts_.own().space;
  space.files = mdt.files;
  space.freeFiles = mdt.freeFiles;
  for (auto& [index, other] : mdts_.others()) {
    if (!other.status.active) continue;
    space.files += other.status.space.files;
    space.freeFiles += other.status.space.freeFiles;
  }
  limitFilesToObjects(space, osts.files, osts.freeFiles);
  if (const uint32_t project = context.getParams().getProject();
      project != 0 && (!session_->access || session_->access->maySeeProject(project))) {
    const auto quota = quotaOf(*leader_->store.snapshot(), QuotaKind::kProject, project);
    space = spaceWithinQuota(space, quota);
  }
  encodeSpace(space, context.getResults().initStats());
  return finished();
}

kj::Promise<void> SessionRpc::renew(RenewContext context) {
  Timed timed(leader_->statistics, Call::kRenew);
  leader_->requireServing();
  // Otherwise the client would stay on a connection where nothing else is answered.
  session_->requireAttachment(attachment_);
  context.getResults(kAnswerSize)
      .setSpreadMilliseconds(service_.reconnectSpread() / kj::MILLISECONDS);
  if (const auto policy = newerPolicy(context.getParams().getPolicyVersion()); !policy.empty())
    context.getResults().setPolicy(bytes(policy));
  context.getResults().setMayIdle(service_.idle().isAllowed());
  if (const auto params = context.getParams(); params.getIdle()) {
    KJ_REQUIRE(params.getOpens().size() <= kIdleOpensMax, "too many open files to become idle");
    return service_.idle()
        .begin(session_, decodeOpens(params.getOpens()))
        .then([context, session = session_](bool isIdle) mutable {
          context.getResults().setValid(!session->ending);
          context.getResults().setIdle(isIdle);
        });
  }
  // It does not change while the session is awake.
  context.getResults().setLostDelegations(session_->lostDelegations);
  if (service_.renewAtOnce(*session_)) {
    context.getResults().setValid(true);
    return finished();
  }
  return service_.renew(session_).then(
      [context](bool valid) mutable { context.getResults().setValid(valid); });
}

kj::Promise<void> SessionRpc::map(MapContext context) {
  requireLive();
  encode(osts_.map(), context.getResults().initMap());
  return finished();
}

kj::Promise<void> SessionRpc::useChains(UseChainsContext context) {
  requireLive();
  const auto chains = context.getParams().getChains();
  KJ_REQUIRE(chains.size() <= rpc::USED_CHAINS_PER_CALL_MAX, "too many chains in one request",
             chains.size());
  for (const uint32_t chain : chains) service_.maps().useChain(session_->id, {chain});
  service_.maps().sendUsed(session_->id);
  return finished();
}

}  // namespace

rpc::Session::Client makeSessionRpc(const std::shared_ptr<Core>& core,
                                    std::shared_ptr<Session> session, uint64_t attachment) {
  auto ordinary = kj::heap<SessionRpc>(core, session, attachment);
  if (session->actor.key && session->actor.key->isRestricted())
    return kj::heap<RestrictedSession>(core, std::move(session), attachment, kj::mv(ordinary));
  if (session->attachment == attachment) {
    session->access = nullptr;
    session->mayHaveOpen = nullptr;
  }
  return kj::mv(ordinary);
}

}  // namespace trainfs::mds
