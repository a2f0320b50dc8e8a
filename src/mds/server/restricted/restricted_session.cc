// How a call is checked and passed on, and the calls about names and attributes.
#include "mds/server/restricted/restricted_session.h"

#include <dirent.h>
#include <kj/debug.h>

#include <utility>
#include <vector>

#include "mds/readers/touch.h"
#include "mds/server/access/read_rules.h"
#include "mds/server/service/relocation_services.h"

namespace trainfs::mds {

RestrictedSession::RestrictedSession(const std::shared_ptr<Core>& core,
                                     std::shared_ptr<Session> session, uint64_t attachment,
                                     kj::Own<rpc::Session::Server> ordinary)
    : leader_(leaderOf(core)),
      operations_(core->operations),
      locks_(core->clients.locks),
      tiers_(core->relocation->tiers),
      holds_(core->clients.leases.holds()),
      session_(std::move(session)),
      attachment_(attachment),
      ordinary_(kj::mv(ordinary)),
      rights_(SessionRights::attach(*core->access, *session_, session_->actor.key)) {
  rights_->service().statistics = &leader_->statistics;
  rights_->service().searchable.follow(operations_.pathChanges());
  rights_->adoptOpens();
  if (needsGrants()) rights_->service().mayHaveWriteGrants = true;  // from an earlier leader
}

// ---- checking and passing on ----

RestrictedSession::DispatchCallResult RestrictedSession::dispatchCall(uint64_t interface,
                                                                      uint16_t method,
                                                                      AnyContext context) {
  arrived_.emplace(Arrival{interface, method, context});
  return rpc::Session::Server::dispatchCall(interface, method, context);
}

void RestrictedSession::requireLive() const {
  leader_->requireServing();
  if (session_->ending || session_->attachment != attachment_) {
    kj::throwFatalException(
        KJ_EXCEPTION(DISCONNECTED, "the session has ended or has a newer connection"));
  }
}

kj::Promise<void> RestrictedSession::forward(const Arrival& arrival) {
  return ordinary_->dispatchCall(arrival.interface, arrival.method, arrival.context).promise;
}

kj::Promise<void> RestrictedSession::check(Steps steps) {
  requireLive();
  return leader_->guard(run(*arrived_, std::move(steps)));
}

kj::Promise<void> RestrictedSession::checkRead(Steps steps) {
  steps.isRead = needsGrants();  // the rules for other keys do not read the store
  return check(std::move(steps));
}

// Unless a check has to wait, the call reaches the ordinary server before this returns.
kj::Promise<void> RestrictedSession::run(Arrival arrival, Steps steps) {
  auto& readers = leader_->readers;
  const auto touch = [&](const View& view) { touchInode(view, steps.inode); };
  if (steps.isRead && !readers.isInMemory(touch)) co_await loadPath(steps.inode);
  const bool isCold = steps.loadsPath && steps.inode != kNoInode && !readers.isInMemory(touch);
  Inquiry inquiry(rights_->service(), rights_->principal());
  const auto decide = [&] {
    return steps.rule ? inquiry.decide([&] { return steps.rule(inquiry); }) : Verdict{};
  };
  auto verdict = isCold ? Verdict{} : decide();
  if (steps.inode != kNoInode && (isCold || verdict.isUndecided() || waitingChecks_ != 0)) {
    auto place = queues_.hold();
    place.name(steps.inode, {});
    if (isCold || !place.isFirst() || verdict.isUndecided()) {
      if (waitingChecks_ >= kWaitingChecksMax)
        kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many pending access checks"));
      ++waitingChecks_;
      KJ_DEFER(--waitingChecks_);
      if (isCold) co_await loadPath(steps.inode);
      co_await place.untilFirst();
      for (verdict = decide(); verdict.isUndecided(); verdict = decide()) co_await inquiry.wait();
      requireLive();
    }
  }
  if (!verdict.isAllowed()) {
    KJ_ASSERT(verdict.isRefused(), "a call without an inode had to wait");
    steps.refuse(rights_->refuse(steps.action, steps.inode, verdict));
    co_return;
  }
  const uint64_t handOvers = readers.handOvers();
  co_await (steps.serve ? steps.serve(inquiry) : forward(arrival));
  // A read that has left the event loop is newer than its check. The client sends it again.
  if (steps.isRead && readers.handOvers() != handOvers && !decide().isAllowed())
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "the permissions changed during the request"));
  if (!steps.finish || !needsGrants()) co_return;
  ReplyFilter filter(*rights_, inquiry);
  steps.finish(filter);
}

kj::Promise<void> RestrictedSession::wait(Inquiry& inquiry) {
  if (waitingChecks_ >= kWaitingChecksMax)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many pending access checks"));
  ++waitingChecks_;
  KJ_DEFER(--waitingChecks_);
  co_await inquiry.wait();
}

kj::Promise<void> RestrictedSession::loadPath(InodeId inode) {
  if (waitingChecks_ >= kWaitingChecksMax)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many pending access checks"));
  ++waitingChecks_;
  KJ_DEFER(--waitingChecks_);
  if (auto pages = leader_->readers.prefetch(touchPath, inode)) co_await *pages;
  requireLive();
}

kj::Promise<void> RestrictedSession::decideEach(Inquiry& inquiry, size_t count,
                                                std::function<Verdict(size_t)> rule) {
  std::vector<bool> isDecided(count);
  for (;;) {
    bool isComplete = true;
    for (size_t i = 0; i < count; ++i) {
      if (!isDecided[i]) isDecided[i] = !inquiry.decide([&] { return rule(i); }).isUndecided();
      isComplete = isComplete && isDecided[i];
    }
    if (isComplete) co_return;
    co_await wait(inquiry);
  }
}

RestrictedSession::Rule RestrictedSession::reachable(InodeId inode) {
  return [inode](Inquiry& inquiry) { return checkReachable(inquiry, inode); };
}

RestrictedSession::Rule RestrictedSession::dataAllows(InodeId inode, uint8_t wanted) {
  return [inode, wanted](Inquiry& inquiry) { return checkData(inquiry, inode, wanted); };
}

// ---- mutations ----

kj::Promise<void> RestrictedSession::execute(ExecuteContext context) {
  return check({.finish = [context](ReplyFilter& filter) mutable {
    filter.complete(context.getResults().getReply());
  }});
}

kj::Promise<void> RestrictedSession::executeBatch(ExecuteBatchContext context) {
  const bool isReadOnly = rights_->principal().key().readOnly;
  return check({.action = "executeBatch",
                .rule = [=](Inquiry& /*inquiry*/) { return isReadOnly ? kReadOnlyKey : Verdict{}; },
                .refuse = setError(context),
                .finish =
                    [context](ReplyFilter& filter) mutable {
                      for (auto report : context.getResults().getReports()) filter.complete(report);
                    }});
}

kj::Promise<void> RestrictedSession::holdDirectory(HoldDirectoryContext context) {
  const auto params = context.getParams();
  const InodeId directory{params.getDirectory()};
  const auto rule = [directory, params](Inquiry& inquiry) {
    const Identity creator{.uid = params.getUid(), .gid = params.getGid()};
    return checkHold(inquiry, directory, params.getNumbers() == 0 ? nullptr : &creator);
  };
  return check({"holdDirectory", directory, rule, setError(context)});
}

kj::Promise<void> RestrictedSession::reportActivity(ReportActivityContext context) {
  const auto notices = activity::decodeLossNotices(context.getParams().getReport());
  if (!notices) return forward(*arrived_);
  return check({.serve = [this, all = *notices](Inquiry& inquiry) {
    return serveLossNotices(inquiry, all);
  }});
}

// As with a hold, a key affects only the trees in which it may write something.
kj::Promise<void> RestrictedSession::serveLossNotices(Inquiry& inquiry,
                                                      activity::LossNotices notices) {
  const std::vector<std::pair<InodeId, uint64_t>> all(notices.begin(), notices.end());
  notices.clear();
  co_await decideEach(inquiry, all.size(), [&](size_t i) {
    const auto verdict = checkData(inquiry, all[i].first, auth::kGrantWrite);
    if (verdict.isAllowed()) notices.insert(all[i]);
    return verdict;
  });
  holds_.takeLossNotices(*session_, std::move(notices));
}

// ---- names ----

kj::Promise<void> RestrictedSession::lookup(LookupContext context) {
  if (!needsGrants()) return forward(*arrived_);
  if (text(context.getParams().getName()) == "..") return lookupParent(context);
  const InodeId parent{context.getParams().getParent()};
  const auto rule = [parent](Inquiry& inquiry) {
    InodeFacts facts;
    return inquiry.useDirectoryHere(parent, inquiry.principal().caller(), kMayExecute, facts);
  };
  const auto finish = [context](ReplyFilter& filter) mutable {
    if (context.getResults().hasNode()) filter.completeEntry(context.getResults().getNode());
  };
  return checkRead({"lookup", parent, rule, setError(context), finish});
}

// The key's directory is its own parent. The client asks for the attributes separately.
kj::Promise<void> RestrictedSession::lookupParent(LookupContext context) {
  const InodeId directory{context.getParams().getParent()};
  const auto above = std::make_shared<InodeId>();
  const auto rule = [directory, above](Inquiry& inquiry) {
    const auto& principal = inquiry.principal();
    InodeFacts facts;
    const auto verdict =
        inquiry.useDirectoryHere(directory, principal.caller(), kMayExecute, facts);
    *above = directory == principal.key().root ? directory : facts.parent;
    return verdict.isAllowed() && *above == kNoInode ? Verdict{ESTALE} : verdict;
  };
  const auto serve = [context, above](Inquiry& /*inquiry*/) mutable -> kj::Promise<void> {
    encode(nodeElsewhere(*above, DT_DIR), context.getResults().initNode());
    return kj::READY_NOW;
  };
  return checkRead({"lookup", directory, rule, setError(context), nullptr, serve});
}

// Without search permission, a listing has only the names, inode numbers and types, as on Linux.
kj::Promise<void> RestrictedSession::readdir(ReaddirContext context) {
  if (!needsGrants()) return forward(*arrived_);
  const InodeId directory{context.getParams().getInode()};
  const auto isSearchable = std::make_shared<bool>();
  const auto rule = [directory, isSearchable](Inquiry& inquiry) {
    const auto& caller = inquiry.principal().caller();
    InodeFacts facts;
    const auto verdict = inquiry.useDirectoryHere(directory, caller, kMayRead, facts);
    *isSearchable = verdict.isAllowed() && caller.may(facts, kMayExecute);
    return verdict;
  };
  const auto finish = [context, isSearchable](ReplyFilter& filter) mutable {
    auto results = context.getResults();
    if (results.hasEntries()) filter.completeEntries(results.getEntries(), *isSearchable);
  };
  return checkRead({"readdir", directory, rule, setError(context), finish});
}

kj::Promise<void> RestrictedSession::names(NamesContext context) {
  if (!needsGrants()) return forward(*arrived_);
  const InodeId inode{context.getParams().getInode()};
  const InodeId root{context.getParams().getRoot()};
  const auto rule = [inode, root](Inquiry& inquiry) {
    InodeFacts facts;
    auto verdict = inquiry.reach(inode, facts);
    if (verdict.isAllowed()) verdict = inquiry.find(root, facts);
    return verdict.isAllowed() ? inquiry.reachByName(facts) : verdict;
  };
  const auto serve = [this, context](Inquiry& inquiry) { return serveNames(inquiry, context); };
  return checkRead({"names", inode, rule, setError(context), nullptr, serve});
}

kj::Promise<void> RestrictedSession::serveNames(Inquiry& inquiry, NamesContext context) {
  const auto params = context.getParams();
  const NameCursor after{params.getAfter().getParent(), params.getAfter().getPlace()};
  auto page = co_await operations_.names({params.getInode()}, {params.getRoot()}, after);
  context.getResults().setError(page.errnoOrZero());
  if (!page) co_return;
  const auto found = std::exchange(page->names, {});
  std::vector<bool> isVisible(found.size());
  co_await decideEach(inquiry, found.size(), [&](size_t i) {
    const auto verdict = found[i].parent == kNoInode ? Verdict{} : inquiry.enter(found[i].parent);
    isVisible[i] = verdict.isAllowed();
    return verdict;
  });
  for (size_t i = 0; i < found.size(); ++i)
    if (isVisible[i]) page->names.push_back(found[i]);
  if (page->end) page->next = {};  // it may be the place of a name outside
  encode(*page, context.getResults());
}

// ---- attributes ----

kj::Promise<void> RestrictedSession::getattr(GetattrContext context) {
  if (!needsGrants()) return forward(*arrived_);
  const InodeId inode{context.getParams().getInode()};
  return checkRead({"getattr", inode, reachable(inode), setError(context), completeNode(context)});
}

kj::Promise<void> RestrictedSession::readlink(ReadlinkContext context) {
  const InodeId inode{context.getParams().getInode()};
  return checkRead({"readlink", inode, reachable(inode), setError(context)});
}

// Only a key that may enter a snapshot can keep it from being deleted.
kj::Promise<void> RestrictedSession::pinSnapshot(PinSnapshotContext context) {
  const InodeId directory{context.getParams().getInode()};
  return check({"pinSnapshot", directory, mayEnter(directory), setError(context)});
}

kj::Promise<void> RestrictedSession::snapshotMounts(SnapshotMountsContext context) {
  const InodeId inode{context.getParams().getInode()};
  return checkRead({"snapshotMounts", inode, mayEnter(inode), setError(context)});
}

kj::Promise<void> RestrictedSession::getxattr(GetxattrContext context) {
  const InodeId inode{context.getParams().getInode()};
  const auto rule = [inode, name = text(context.getParams().getName())](Inquiry& inquiry) {
    return checkGetxattr(inquiry, inode, name);
  };
  return checkRead({"getxattr", inode, rule, setError(context)});
}

kj::Promise<void> RestrictedSession::listxattr(ListxattrContext context) {
  const InodeId inode{context.getParams().getInode()};
  const auto finish = [context](ReplyFilter& filter) mutable {
    filter.hideXattrs(context.getResults());
  };
  return checkRead({"listxattr", inode, reachable(inode), setError(context), finish});
}

// The ordinary server ignores a project that the session has not seen. The client asks MDT0, which
// may never have described the key's directory.
kj::Promise<void> RestrictedSession::statfs(StatfsContext context) {
  const uint32_t project = context.getParams().getProject();
  if (project == kNoProject || rights_->maySeeProject(project)) return forward(*arrived_);
  const InodeId root = rights_->principal().key().root;
  const auto rule = [this, root](Inquiry& inquiry) {
    InodeFacts facts;
    const auto verdict = inquiry.find(root, facts);
    rights_->noteProject(facts.attributes.project);
    return verdict.isUndecided() ? verdict : Verdict{};
  };
  return check({"statfs", root, rule});
}

}  // namespace trainfs::mds
