#include "mds/maintenance/buckets/bucket_service.h"

#include <kj/debug.h>

#include <cstring>
#include <utility>
#include <vector>

#include "auth/audit.h"
#include "mds/base/roles.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/maintenance/buckets/file_checks.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/readers/readers.h"
#include "mds/replica/net/session_access.h"
#include "mds/state/namespace/buckets/imports.h"
#include "mds/state/namespace/buckets/origins.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::mds {
namespace {

constexpr const char* kBucketCallAction = "Session.bucketCall";
constexpr unsigned kBucketReplyWords = 64;  // most replies are small

// Afterwards only a pointer of the wrong kind makes a getter throw.
bool isIntactRequest(rpc::bucket::Request::Reader request) {
  try {
    return request.totalSize().wordCount * sizeof(capnp::word) <= BucketService::kRequestBytesMax;
  } catch (const kj::Exception&) {
    return false;
  }
}

}  // namespace

// It can outlive the call, which its client may cancel.
struct BucketService::Exchange {
  Exchange(std::shared_ptr<Session> session, InodeId inode, std::string_view bytes)
      : session(std::move(session)), inode(inode), sizeBytes(bytes.size()), received(bytes) {}

  const std::shared_ptr<Session> session;
  const InodeId inode;
  const size_t sizeBytes;
  const BucketMessage<Request> received;
  const Request::Reader request = received.get();
  capnp::MallocMessageBuilder answer{kBucketReplyWords};
  Reply::Builder reply = answer.initRoot<Reply>();
};

BucketService::BucketService(const PolicyParts& parts, NamesInFlight& names,
                             PromisedInodes& promised, TierService& tiers, Statistics& statistics)
    : tasks(parts, statistics.buckets),
      transfers(parts, tiers, tasks, statistics.buckets),
      parts_(parts),
      statistics_(statistics),
      eviction_(parts, tiers),
      names_(parts, names, promised) {
  tiers.onReportedRead([this](InodeId file) { tasks.noteReportedRead(file); });
}

bool BucketService::isActive() const {
  return featureLevels(*parts_.store.snapshot()).level >= kLevelBuckets;
}

kj::Promise<void> BucketService::serve(std::shared_ptr<Session> session, Call call) {
  const auto request = text(call.getParams().getRequest());
  const auto right = request.size() <= kRequestBytesMax ? rightNeededFor(request) : std::nullopt;
  if (!right) {
    call.getResults().setError(request.size() <= kRequestBytesMax ? EINVAL : E2BIG);
    co_return;
  }
  const auto exchange =
      std::make_shared<Exchange>(session, InodeId{call.getParams().getInode()}, request);
  Identity caller = decode(call.getParams().getIdentity());
  const int error = co_await admit(exchange, *right, std::move(caller));
  const auto encoded = encodeBucketMessage(exchange->answer);
  auto results = call.getResults(capnp::MessageSize{8 + (encoded.size() / sizeof(capnp::word)), 0});
  results.setError(error);
  results.setReply(bytes(encoded));
}

int BucketService::deny(Exchange& exchange, const Refusal& refusal) {
  exchange.reply.setMessage(refusal.message);
  if (refusal.error == EPERM || (refusal.error == EACCES && exchange.session->access)) {
    statistics_.accessDenied.add();
    auth::auditRefusal(exchange.session->actor, kBucketCallAction,
                       fmt::format("inode {:#x}: {}", exchange.inode.value, refusal.message));
  }
  return refusal.error;
}

kj::Promise<int> BucketService::admit(std::shared_ptr<Exchange> exchange, BucketRight right,
                                      Identity caller) {
  const Session& session = *exchange->session;
  const bool isAdministrator =
      hasRole(session.actor.key, session.hasReservedPort, auth::Role::kAdmin);
  if (right == BucketRight::kAdminister && !isAdministrator) {
    co_return deny(*exchange,
                   {EPERM, session.actor.key ? "this needs an admin key"
                                             : "this needs a source port below 1024, as root has"});
  }
  if (!isActive())
    co_return deny(*exchange, {EOPNOTSUPP, "buckets need feature level 13; run `tfs upgrade`"});
  if (right == BucketRight::kAdminister) co_return co_await administer(exchange);

  if (session.access) session.access->mapIdentity(caller);
  // An agent may run as any user. A mount passes on only the requests for a file that is open for
  // reading.
  if (isAdministrator && right == BucketRight::kRead) caller = {};
  const TreeUser user{.identity = std::move(caller), .isRestricted = session.access != nullptr};
  if (auto pages = parts_.readers.prefetch(touchBucketFile, exchange->inode)) co_await *pages;
  {
    const auto view = parts_.store.snapshot();
    const auto refusal = checkBucketRight(*view, exchange->inode, user, right);
    if (refusal.error != 0) co_return deny(*exchange, refusal);
    if (exchange->request.isState()) {
      encode(*findBucketFile(*view, exchange->inode), exchange->reply.initFile());
      if (tasks.isAgent(session.id)) eviction_.describeFit(exchange->inode, exchange->reply);
      co_return 0;
    }
  }
  co_return co_await tasks.submit(session.id, exchange->inode, exchange->request.getSubmit(),
                                  exchange->reply);
}

kj::Promise<int> BucketService::administer(std::shared_ptr<Exchange> exchange) {
  const auto& session = exchange->session;
  const auto request = exchange->request;
  auto reply = exchange->reply;
  if (!isIntactRequest(request)) co_return EINVAL;
  if (request.isTake()) co_return co_await tasks.take(session, request.getTake(), reply);
  if (request.isReport()) co_return tasks.report(session->id, request.getReport(), reply);
  if (request.isShareFill())
    co_return co_await tasks.shareFill(session->id, exchange->inode, request.getShareFill(), reply);
  if (request.isStatus()) {
    describe(reply);
    co_return 0;
  }
  const auto audited = describeForAudit(exchange->inode, request, tasks.isAgent(session->id));
  if (audited) auth::auditCommand(session->actor, kBucketCallAction, *audited);
  int error = EINVAL;
  if (!request.isSubmit()) {
    error = co_await runToEnd(exchange);
  } else if (const auto submit = request.getSubmit();
             submit.getKind() <= rpc::bucket::TaskKind::RECLAIM && parts_.mdts.isHere(kRootInode) &&
             isBucketNameSized(text(submit.getBucket()))) {
    error = co_await tasks.submit(session->id, kNoInode, submit, reply);
  }
  if (audited && error != 0 && error != EINPROGRESS) {
    const auto message = text(reply.asReader().getMessage());
    auth::auditRefusal(session->actor, kBucketCallAction,
                       message.empty() ? std::strerror(error) : message);
  }
  co_return error;
}

kj::Promise<int> BucketService::runToEnd(std::shared_ptr<Exchange> exchange) {
  if (pending_ >= kPendingMax || pendingBytes_ >= kPendingBytesMax)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many requests for buckets are pending"));
  auto running = change(std::move(exchange)).fork();
  parts_.tasks.add(running.addBranch().ignoreResult().catch_([](kj::Exception&&) {}));
  return running.addBranch();
}

kj::Promise<int> BucketService::change(std::shared_ptr<Exchange> exchange) {
  ++pending_;
  pendingBytes_ += exchange->sizeBytes;
  KJ_DEFER({
    --pending_;
    pendingBytes_ -= exchange->sizeBytes;
  });
  const auto& session = exchange->session;
  const InodeId inode = exchange->inode;
  const auto request = exchange->request;
  const auto reply = exchange->reply;
  if (auto pages = parts_.readers.prefetch(touchBucketFile, inode)) co_await *pages;
  kj::Promise<int> done = nullptr;
  if (request.isBeginFill()) {
    KJ_REQUIRE(!session->isIdle(), "an idle session must renew its lease first");
    done = transfers.beginFill(session, inode, decodeBucketOrigin(request.getBeginFill()), reply);
  } else if (request.isBeginFills()) {
    done = transfers.beginFills(session, request.getBeginFills(), reply);
  } else if (request.isEndFills()) {
    done = transfers.endFills(session, request.getEndFills(), reply);
  } else if (request.isCommitFill()) {
    const auto in = request.getCommitFill();
    CommitFillOp op{inode, {in.getFill()}, decodeBucketOrigin(in.getOrigin())};
    done = isValid(op.origin) ? transfers.commitFill(session->id, std::move(op), reply) : EINVAL;
  } else if (request.isCommitRelease()) {
    ReleaseDataOp op{inode, decodeBucketOrigin(request.getCommitRelease())};
    op.isCurrent = request.getIsCurrent() && hasSafeBuckets(*parts_.store.snapshot());
    done = transfers.commitRelease(session->id, request.getSparesOpen(), std::move(op), reply);
  } else if (request.isBeginExport()) {
    const auto in = request.getBeginExport();
    BeginExportOp op{inode, std::string(text(in.getBucket())), std::string(text(in.getKey()))};
    done = transfers.beginExport(session, std::move(op), reply);
  } else if (request.isCheckExport()) {
    done = transfers.checkExport(inode, request.getCheckExport());
  } else if (request.isCommitExport()) {
    const auto in = request.getCommitExport();
    CommitExportOp op{inode, in.getExportId(), in.getAttempt(), decodeBucketOrigin(in.getOrigin())};
    done = transfers.commitExport(session->id, std::move(op), reply);
  } else {
    done = names_.serve(session->id, inode, request, reply);
  }
  const int error = co_await done;
  if (request.isLink() || request.isUnlink()) eviction_.linksChanged();
  if (request.isScan() && request.getScan().getLists() == rpc::bucket::ScanList::RELEASABLE) {
    const std::string pool(text(request.getScan().getPool()));
    co_await eviction_.describe(pool, exchange->reply.getFiles());
  }
  if (error == 0 && (request.isCommitFill() || request.isCommitExport()))
    names_.releasable.noteData(inode);
  if (error == 0 && request.isEndFills())
    for (const auto each : request.getEndFills()) names_.releasable.noteData({each.getInode()});
  if (error == 0 && request.isCommitRelease())
    names_.releasable.noteRelease(*parts_.store.snapshot(), inode);
  co_return error;
}

void BucketService::describe(Reply::Builder reply) const {
  auto status = reply.initStatus();
  tasks.describe(status);
  if (!parts_.mdts.isHere(kRootInode)) return;
  std::vector<uint16_t> mdts{0};
  for (const auto& [index, other] : parts_.mdts.others()) mdts.push_back(index);
  status.setMdts(kj::arrayPtr(std::as_const(mdts).data(), mdts.size()));
  const auto links = bucketLinks(*parts_.store.snapshot());
  auto out = reply.initLinks(links.size());
  for (size_t i = 0; i < links.size(); ++i) encode(links[i], out[i]);
}

}  // namespace trainfs::mds
