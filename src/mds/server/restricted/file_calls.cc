// The calls of a restricted session about open files, their data, locks and layouts.
#include <capnp/message.h>
#include <kj/debug.h>

#include <cstring>
#include <utility>
#include <vector>

#include "mds/maintenance/buckets/request_rights.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/readers/touch.h"
#include "mds/server/access/object_rules.h"
#include "mds/server/access/read_rules.h"
#include "mds/server/restricted/restricted_session.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "tiering/heat.h"
#include "trainfs/protocol/trash.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::mds {
namespace {

void refuseMove(auto results, int error) {
  results.setError(error);
  results.setMessage(std::strerror(error));
}

void completeMove(ReplyFilter& filter, auto results) {
  if (results.hasMove()) filter.complete(results.getMove().getSource());
}

// The objects of a clone have the inode of its source in their IDs. This is for the levels
// that have no object grants.
void grantByClones(Inquiry& inquiry, const View& view, InodeId source, Verdict& verdict,
                   uint8_t& access) {
  for (const InodeId holder : holdersOf(view, source)) {
    uint8_t ofHolder = 0;
    const auto reached = inquiry.grantable(holder, ofHolder);
    if ((ofHolder & auth::kGrantRead) != 0) {
      access = auth::kGrantRead;
      verdict = {};
      return;
    }
    if (!reached.isAllowed() && !reached.isRefused()) verdict = reached;  // it has to wait
  }
}

}  // namespace

// ---- open files ----

kj::Promise<void> RestrictedSession::open(OpenContext context) {
  const InodeId inode{context.getParams().getInode()};
  const auto access = std::make_shared<uint8_t>();
  const auto rule = [inode, access, writing = context.getParams().getWriting()](Inquiry& inquiry) {
    return checkOpen(inquiry, inode, writing, *access);
  };
  const auto finish = [this, context, inode, access](ReplyFilter& filter) mutable {
    if (context.getResults().getError() != 0) return;
    rights_->principal().noteOpen(inode, *access);
    filter.complete(context.getResults().getNode());
  };
  const auto serve = [this, inode, arrival = *arrived_](Inquiry& /*inquiry*/) {
    return serveOpen(arrival, inode);
  };
  Steps steps{"open", inode, rule, setError(context), finish, serve};
  steps.loadsPath = needsGrants();
  return check(std::move(steps));
}

// The open may wait for the disk, and a release that follows it must not be dropped meanwhile.
kj::Promise<void> RestrictedSession::serveOpen(Arrival arrival, InodeId inode) {
  const auto entry = opening_.insert(inode);
  KJ_DEFER(opening_.erase(entry));
  co_await forward(arrival);
}

// Releasing any other inode changes nothing, but the reply would show whether it is an orphan.
bool RestrictedSession::mayHold(InodeId inode) const {
  if (opening_.contains(inode)) return true;
  if (session_->opens.contains(inode) || rights_->principal().notedAccess(inode)) return true;
  return related(*leader_->store.snapshot(), Relation::kOrphan, session_->id, inode);
}

kj::Promise<void> RestrictedSession::release(ReleaseContext context) {
  const InodeId inode{context.getParams().getInode()};
  const auto serve = [this, inode, arrival = *arrived_](Inquiry& /*inquiry*/) {
    const bool isHeld = !needsGrants() || mayHold(inode);
    rights_->principal().noteReleased(inode);
    return isHeld ? forward(arrival) : kj::READY_NOW;
  };
  return check({.inode = inode, .serve = serve});
}

kj::Promise<void> RestrictedSession::releaseMany(ReleaseManyContext context) {
  const auto serve = [this, context, arrival = *arrived_](Inquiry& /*inquiry*/) mutable {
    auto released = forward(arrival);  // its results are complete
    auto results = context.getResults();
    std::vector<std::pair<InodeId, uint8_t>> stillOpen;
    std::vector<uint64_t> left;
    auto& principal = rights_->principal();
    for (const uint64_t inode : results.getLeft()) {
      if (!needsGrants() || mayHold({inode})) left.push_back(inode);
      if (const auto access = principal.notedAccess({inode}))
        stillOpen.emplace_back(InodeId{inode}, *access);
    }
    for (const uint64_t inode : context.getParams().getInodes()) principal.noteReleased({inode});
    for (const auto& [inode, access] : stillOpen) principal.noteOpen(inode, access);
    results.setLeft(kj::arrayPtr(std::as_const(left).data(), left.size()));
    return released;
  };
  return check({.serve = serve});
}

// ---- data ----

kj::Promise<void> RestrictedSession::read(ReadContext context) {
  const InodeId inode{context.getParams().getInode()};
  return checkRead({"read", inode, dataAllows(inode, auth::kGrantRead), setError(context)});
}

kj::Promise<void> RestrictedSession::instantiate(InstantiateContext context) {
  const InodeId inode{context.getParams().getInode()};
  return check({"instantiate", inode, dataAllows(inode, auth::kGrantWrite), setError(context),
                completeNode(context)});
}

// These two have no error field. The default reply tells the client to stop calling.
kj::Promise<void> RestrictedSession::wrote(WroteContext context) {
  const InodeId inode{context.getParams().getInode()};
  return check({"wrote", inode, dataAllows(inode, auth::kGrantWrite), [](int /*error*/) {}});
}

kj::Promise<void> RestrictedSession::grew(GrewContext context) {
  const InodeId inode{context.getParams().getInode()};
  return check({"grew", inode, dataAllows(inode, auth::kGrantWrite), [](int /*error*/) {}});
}

kj::Promise<void> RestrictedSession::bufferWrites(BufferWritesContext context) {
  const auto rule = [](Inquiry& inquiry) {
    return inquiry.principal().key().readOnly ? kReadOnlyKey : Verdict{};
  };
  return check({"bufferWrites", kNoInode, rule, setError(context)});
}

kj::Promise<void> RestrictedSession::grant(GrantContext context) {
  return check(
      {.serve = [this, context](Inquiry& inquiry) { return serveGrants(inquiry, context); }});
}

kj::Promise<void> RestrictedSession::serveGrants(Inquiry& inquiry, GrantContext context) {
  const auto inodes = context.getParams().getInodes();
  KJ_REQUIRE(inodes.size() <= rpc::GRANTS_MAX, "too many files in one request", inodes.size());
  const auto generations = context.getParams().getGenerations();
  const auto accesses = context.getParams().getAccesses();
  KJ_REQUIRE(generations.size() == accesses.size() &&
                 (accesses.size() == 0 || accesses.size() == inodes.size()),
             "the lists of a request for grants differ in length");
  auto grants = context.getResults().initGrants(inodes.size());
  auto objectGrants = context.getResults().initObjectGrants(accesses.size());
  if (!needsGrants()) co_return;
  std::vector<InodeId> files;
  for (const uint64_t inode : inodes) files.push_back({inode});
  if (auto pages = leader_->readers.prefetch(touchInodes, files)) {
    co_await *pages;
    requireLive();
  }
  std::vector<Verdict> verdicts(inodes.size());
  co_await decideEach(inquiry, inodes.size(), [&](size_t i) {
    const InodeId inode{inodes[i]};
    uint8_t access = 0;
    verdicts[i] = inquiry.grantable(inode, access);
    if (access == 0 && grantEra(inquiry.view()) == 0)
      grantByClones(inquiry, inquiry.view(), inode, verdicts[i], access);
    grants.set(i, rights_->principal().sign(inode, access));
    if (accesses.size() == 0) return verdicts[i];
    auth::Grant grant = 0;
    const auto verdict = grantObjects(inquiry, {inode, generations[i], accesses[i]}, access, grant);
    objectGrants.set(i, grant);
    if (grant != 0 || verdict.isUndecided() || verdicts[i].isAllowed()) verdicts[i] = verdict;
    return verdicts[i];
  });
  for (size_t i = 0; i < inodes.size(); ++i) {
    if (grants[i] == 0 && (accesses.size() == 0 || objectGrants[i] == 0))
      rights_->refuse("grant", {inodes[i]}, verdicts[i].isAllowed() ? kNoPermission : verdicts[i]);
  }
}

kj::Promise<void> RestrictedSession::revokeWriteGrants(RevokeWriteGrantsContext context) {
  const auto rule = [](Inquiry& inquiry) {
    return inquiry.principal().key().readOnly ? kReadOnlyKey : Verdict{};
  };
  return check({"revokeWriteGrants", kNoInode, rule, setError(context)});
}

kj::Promise<void> RestrictedSession::reportHeat(ReportHeatContext context) {
  const auto rule = [this, context](Inquiry& inquiry) mutable {
    if (inquiry.principal().key().readOnly && !tiers_.hasBucketLinks()) return Verdict{EROFS};
    return Verdict{context.getParams().getReads().size() > tiering::kFilesPerReportMax ? E2BIG : 0};
  };
  const auto serve = [this, context](Inquiry& inquiry) { return serveHeat(inquiry, context); };
  return check({"reportHeat", kNoInode, rule, setError(context), nullptr, serve});
}

// Files that the key cannot read are skipped, like those that no longer exist.
kj::Promise<void> RestrictedSession::serveHeat(Inquiry& inquiry, ReportHeatContext context) {
  const auto reads = context.getParams().getReads();
  // Such a key may keep a file from being released, but must not make it hot.
  const bool isReadOnly = inquiry.principal().key().readOnly;
  std::vector<size_t> readable;
  co_await decideEach(inquiry, reads.size(), [&](size_t i) {
    const auto verdict = checkData(inquiry, {reads[i].getInode()}, auth::kGrantRead);
    if (verdict.isAllowed()) readable.push_back(i);
    return verdict;
  });
  capnp::MallocMessageBuilder message;
  auto kept = message.initRoot<rpc::Session::ReportHeatParams>().initReads(readable.size());
  for (size_t i = 0; i < readable.size(); ++i) {
    if (isReadOnly)
      kept[i].setInode(reads[readable[i]].getInode());
    else
      kept.setWithCaveats(i, reads[readable[i]]);
  }
  context.getResults().setError(tiers_.reportHeat(kept.asReader()));
}

// ---- locks ----

kj::Promise<void> RestrictedSession::lock(LockContext context) {
  const auto params = context.getParams();
  const auto lock = decodeLock(params.getLock());
  if (!lock) return forward(*arrived_);
  const uint64_t endedWait = params.getGiveUp() ? params.getWait() : 0;
  const auto refuse = [this, context, lock = *lock, endedWait](int error) mutable {
    context.getResults().setError(error);
    if (endedWait == 0) return;
    // The wait may have begun while the key could still use the file.
    (void)locks_.giveUp(session_, lock, endedWait);
    locks_.unlock(*session_, lock);
  };
  const auto rule = [lock = *lock](Inquiry& inquiry) { return checkLock(inquiry, lock); };
  return check({"lock", lock->inode, rule, refuse});
}

kj::Promise<void> RestrictedSession::unlock(UnlockContext context) {
  return check({.inode = {context.getParams().getLock().getInode()}});
}

kj::Promise<void> RestrictedSession::testLock(TestLockContext context) {
  const InodeId inode{context.getParams().getLock().getInode()};
  return check({"testLock", inode, dataAllows(inode, kGrantBoth), setError(context)});
}

// ---- layouts ----

kj::Promise<void> RestrictedSession::checkMoveCall(std::string_view action, InodeId inode,
                                                   uint64_t token, std::function<void(int)> refuse,
                                                   std::function<void(ReplyFilter&)> finish) {
  const auto rule = [inode, token](Inquiry& inquiry) { return checkMove(inquiry, inode, token); };
  return check({action, inode, rule, std::move(refuse), std::move(finish)});
}

kj::Promise<void> RestrictedSession::beginMove(BeginMoveContext context) {
  const auto request = context.getParams().getRequest();
  return checkMoveCall(
      "beginMove", {request.getInode()}, request.getToken(),
      [context](int error) mutable { refuseMove(context.getResults(), error); },
      [context](ReplyFilter& filter) mutable { completeMove(filter, context.getResults()); });
}

kj::Promise<void> RestrictedSession::continueMove(ContinueMoveContext context) {
  const auto params = context.getParams();
  return checkMoveCall(
      "continueMove", {params.getInode()}, params.getToken(),
      [context](int error) mutable { refuseMove(context.getResults(), error); },
      [context](ReplyFilter& filter) mutable { completeMove(filter, context.getResults()); });
}

kj::Promise<void> RestrictedSession::commitMove(CommitMoveContext context) {
  const auto params = context.getParams();
  return checkMoveCall("commitMove", {params.getInode()}, params.getToken(), setError(context));
}

kj::Promise<void> RestrictedSession::endMove(EndMoveContext context) {
  const auto params = context.getParams();
  return checkMoveCall("endMove", {params.getInode()}, params.getToken(), setError(context));
}

kj::Promise<void> RestrictedSession::currentLayout(CurrentLayoutContext context) {
  const InodeId inode{context.getParams().getInode()};
  return check(
      {"currentLayout", inode, reachable(inode), setError(context), completeNode(context)});
}

kj::Promise<void> RestrictedSession::extendLayout(ExtendLayoutContext context) {
  const InodeId inode{context.getParams().getInode()};
  return check({"extendLayout", inode, dataAllows(inode, auth::kGrantWrite), setError(context)});
}

// ---- clones ----

kj::Promise<void> RestrictedSession::cloneFile(CloneFileContext context) {
  const InodeId source{context.getParams().getSource()}, target{context.getParams().getTarget()};
  const auto rule = [source, target](Inquiry& inquiry) {
    // Below this level a grant covers all objects of an inode, also those that become shared.
    if (featureLevels(inquiry.view()).level < kLevelOwnedSnapshots) return Verdict{EOPNOTSUPP};
    const auto verdict = checkData(inquiry, source, auth::kGrantRead);
    return verdict.isAllowed() ? checkData(inquiry, target, auth::kGrantWrite) : verdict;
  };
  return check({"cloneFile", target, rule, setError(context), completeNode(context)});
}

// The step itself checks the permissions from the top directories down.
kj::Promise<void> RestrictedSession::treeStep(TreeStepContext context) {
  const auto params = context.getParams();
  const auto rule = [params](Inquiry& inquiry) {
    const auto& principal = inquiry.principal();
    if (principal.key().readOnly && static_cast<TreeWork>(params.getWork()) != TreeWork::kCompare)
      return kReadOnlyKey;
    Verdict verdict;
    for (const uint64_t top : {params.getTarget(), params.getSource(), params.getLinks()}) {
      InodeFacts facts;
      if (top != 0 && verdict.isAllowed() && principal.key().needsGrants())
        verdict = inquiry.useDirectoryHere({top}, principal.caller(), kMayExecute, facts);
    }
    return verdict;
  };
  KJ_REQUIRE(params.getTarget() != 0, "a step through a tree has no target");
  return check({"treeStep", {params.getTarget()}, rule, setError(context)});
}

// The step itself checks all that is below the anchor.
kj::Promise<void> RestrictedSession::trashStep(TrashStepContext context) {
  const InodeId anchor{context.getParams().getAnchor()};
  const bool changes = context.getParams().getVerb() != static_cast<uint8_t>(TrashVerb::kList);
  const auto rule = [changes, enters = mayEnter(anchor)](Inquiry& inquiry) {
    return changes && inquiry.principal().key().readOnly ? kReadOnlyKey : enters(inquiry);
  };
  return check({"trashStep", anchor, rule, setError(context)});
}

RestrictedSession::Rule RestrictedSession::mayEnter(InodeId directory) {
  return [directory](Inquiry& inquiry) {
    const auto& principal = inquiry.principal();
    if (!principal.key().needsGrants()) return Verdict{};
    InodeFacts facts;
    return inquiry.useDirectoryHere(directory, principal.caller(), kMayExecute, facts);
  };
}

// The request itself checks that the caller owns the directory.
kj::Promise<void> RestrictedSession::directoryTotals(DirectoryTotalsContext context) {
  const InodeId directory{context.getParams().getInode()};
  return check({"directoryTotals", directory, mayEnter(directory), setError(context)});
}

// ---- buckets ----

// A write to a released file needs its data too.
kj::Promise<void> RestrictedSession::restore(RestoreContext context) {
  const InodeId inode{context.getParams().getInode()};
  Steps steps{"restore", inode, dataAllows(inode, kGrantBoth), setError(context),
              [context, inode](ReplyFilter& filter) mutable {
                filter.completeRestore(inode, context.getResults());
              }};
  steps.loadsPath = needsGrants();
  return check(std::move(steps));
}

// The ordinary server checks the request's identity. It also refuses what needs an admin key, and
// what is malformed.
kj::Promise<void> RestrictedSession::bucketCall(BucketCallContext context) {
  const InodeId inode{context.getParams().getInode()};
  const auto right = rightNeededFor(text(context.getParams().getRequest()));
  if (!right || right == BucketRight::kAdminister) return forward(*arrived_);
  const auto rule = [inode, right](Inquiry& inquiry) {
    Verdict verdict;
    if (right != BucketRight::kRead) verdict = checkData(inquiry, inode, auth::kGrantWrite);
    if (verdict.isAllowed() && right != BucketRight::kRelease)
      verdict = checkData(inquiry, inode, auth::kGrantRead);
    return verdict;
  };
  Steps steps{"bucketCall", inode, rule, setError(context)};
  steps.loadsPath = needsGrants();
  return check(std::move(steps));
}

}  // namespace trainfs::mds
