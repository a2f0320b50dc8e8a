#include "mds/coordination/leases/lease_service.h"

#include <algorithm>
#include <utility>

#include "mds/coordination/leases/shedding.h"
#include "mds/replica/net/session_access.h"
#include "mds/replica/net/wire.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr capnp::MessageSize kRecallSize{64, 0};  // of most; or it begins with 8 KiB of zeros
constexpr const char* kSilentAtRecall = "it did not respond to a cache recall in time";
constexpr const char* kTooManyOpens = "it has too many files open";

// A restricted session has no check yet while it is being opened.
bool isBelieved(const Session& session, const OpenedFile& file) {
  if (session.mayHaveOpen) return session.mayHaveOpen(file);
  return !session.actor.key || !session.actor.key->isRestricted();
}

// Whether it was answered.
kj::Promise<bool> askWritten(rpc::ClientCallback::Client& callback, InodeId file) {
  auto request = callback.writtenRequest();
  request.setInode(file.value);
  return request.send().then([](auto&&) { return true; }, [](kj::Exception&&) { return false; });
}

}  // namespace

LeaseService::LeaseService(Store& store, SessionTable& sessions, kj::Timer& timer,
                           const ServerOptions& options, Statistics& statistics, kj::TaskSet& tasks)
    : store_(store),
      sessions_(sessions),
      timer_(timer),
      clock_(timer),
      options_(options),
      statistics_(statistics),
      tasks_(tasks),
      table_(options.delegationsMax) {
  table_.ledger().listen(
      {.queued = [this](SessionId session) { schedule(session); },
       .drained = [this](const Recall& recall,
                         std::optional<SessionId> last) { wake(recall, last); }});
}

// ---- mutations ----

// Each move of a directory has a claim on that directory's MDT.
LeaseService::Claim::~Claim() {
  for (const auto& changed : mutation_.outdated.inodes)
    if (changed.data) holds_.noteMoved(changed.inode);
  table_.declare(mutation_, {});
}

bool LeaseService::Claim::covers(Outdated outdated) {
  table_.declare(mutation_, std::move(outdated));
  // The holder's last batch may add to what has to be recalled.
  if (holds_.recallConflicts(mutation_.by, mutation_.outdated) != kNoInode) {
    table_.admit(mutation_, false);
    return false;
  }
  table_.admit(mutation_, !table_.revoke(mutation_) && !table_.isLosingDirectory(mutation_));
  return mutation_.admitted;
}

InodeId LeaseService::Claim::going() const {
  auto& inodes = mutation_.outdated.inodes;
  auto going = std::ranges::find(inodes, true, &Outdated::Changed::goes);
  return going == inodes.end() ? kNoInode : going->inode;
}

std::set<InodeId> LeaseService::Claim::directories() const {
  std::set<InodeId> directories;
  for (auto& name : mutation_.outdated.names)
    if (!name.text.empty()) directories.insert(name.directory);
  return directories;
}

kj::Promise<bool> LeaseService::recall(Claim& claim, InodeId file) {
  const auto by = claim.mutation_.by;
  for (;;) {
    if (auto held = holds_.recallConflicts(by, claim.mutation_.outdated); held != kNoInode) {
      co_await holds_.returned(held);
      continue;
    }
    auto pending = table_.revoke(claim.mutation_);
    if (!pending && !table_.isLosingDirectory(claim.mutation_)) co_return true;
    if (file != kNoInode && isAskedFor(file, claim)) co_return false;
    auto next = pending ? answeredByOthers(*pending, by) : recipients_[by].changed.wait();
    if (pending && file != kNoInode && sessions_.find(by))
      next = next.exclusiveJoin(recipients_[by].changed.wait());
    co_await next;
  }
}

kj::Promise<void> LeaseService::recallAll() {
  for (auto& session : sessions_.all()) table_.mayKeepEverything(session->id);
  Claim claim(*this, kMdsItself);
  claim.covers({.names = {{kRootInode}}});
  co_await recall(claim);
}

// Its client may have to finish requests that are queued behind this one before it can answer.
bool LeaseService::isAskedFor(InodeId file, const Claim& claim) {
  auto owes = [&](Kept what, InodeId inode) {
    return table_.ledger().owes(claim.mutation_.by, {what, inode});
  };
  if (owes(Kept::kEverything, kNoInode) || owes(Kept::kData, file)) return true;
  auto& inodes = claim.mutation_.outdated.inodes;
  auto changed = std::ranges::find(inodes, file, &Outdated::Changed::inode);
  return changed != inodes.end() && std::ranges::any_of(changed->directories, [&](auto directory) {
           return owes(Kept::kDirectory, directory);
         });
}

kj::Promise<void> LeaseService::answeredByOthers(const Recall& recall, SessionId by) {
  return waiting_[recall][by].wait();
}

void LeaseService::wake(const Recall& recall, std::optional<SessionId> last) {
  auto found = waiting_.find(recall);
  if (found == waiting_.end()) return;
  if (!last) {
    for (auto& [by, condition] : found->second) condition.notify();
    waiting_.erase(found);
  } else if (auto own = found->second.find(*last); own != found->second.end()) {
    own->second.notify();
  }
}

// ---- sending ----

// The recalls of all mutations that are ready to run go into one call per client.
void LeaseService::schedule(SessionId session) {
  auto& recipient = recipients_[session];
  recipient.changed.notify();
  if (std::exchange(recipient.scheduled, true)) return;
  if (scheduled_.empty()) tasks_.add(kj::evalLast([this] { sendScheduled(); }));
  scheduled_.push_back(session);
}

void LeaseService::sendScheduled() {
  for (auto id : std::exchange(scheduled_, {})) {
    if (auto found = recipients_.find(id); found != recipients_.end())
      found->second.scheduled = false;
    if (!table_.ledger().owesAny(id)) continue;
    if (auto session = findResponsive(id)) sendQueued(session, kCallsInFlightMax);
  }
}

std::shared_ptr<Session> LeaseService::findResponsive(SessionId id) {
  auto session = sessions_.find(id);
  if (!session) {
    drop(id);  // it was granted something after it had ended
    return nullptr;
  }
  if (session->isIdle()) {
    session->lostDelegations = true;
    table_.drop(id);
    return nullptr;
  }
  if (!session->ending && session->lastRenewal + options_.clientTerm <= clock_.now())
    evict_(session, kSilentAtRecall);
  return session->ending ? nullptr : session;
}

void LeaseService::sendQueued(const std::shared_ptr<Session>& session, uint32_t callsMax) {
  KJ_IF_MAYBE (callback, session->callback) {
    auto& recipient = recipients_[session->id];
    while (recipient.calls < callsMax) {
      auto recalls = table_.ledger().takeBatch(session->id, clock_.now());
      if (recalls.empty()) return;
      ++recipient.calls;
      statistics_.recallCalls.add();
      statistics_.recalls.add(recalls.size());
      tasks_.add(send(session, std::move(recalls), *callback));
    }
  }
}

kj::Promise<void> LeaseService::send(std::shared_ptr<Session> session, std::vector<Recall> recalls,
                                     rpc::ClientCallback::Client callback) {
  auto attachment = session->attachment;
  auto request = callback.recallRequest(kRecallSize);
  if (session->access) {
    const auto censored = session->access->censor(recalls);
    encode(censored, request.initRecalls(censored.size()));
  } else {
    encode(recalls, request.initRecalls(recalls.size()));
  }
  try {
    auto answer = co_await request.send();
    if (auto turn = session->order.enter()) co_await *turn;
    if (session->attachment != attachment || session->ending) co_return;
    // An open that was told meanwhile may be missing from the list, so nothing is taken away.
    if (answer.getOpens().size() > kOpensPerSessionMax) co_return evict_(session, kTooManyOpens);
    if (!noteOpens(session, decodeOpens(answer.getOpens()))) co_return;
  } catch (const kj::Exception& e) {
    spdlog::info("session {} ({}) did not acknowledge a recall: {}", session->id.value,
                 session->clientName, words(e));
    co_return;  // it is asked again when it is back
  }
  for (auto& recall : recalls) table_.ledger().answered(session->id, recall);
  auto& recipient = recipients_[session->id];
  --recipient.calls;
  recipient.changed.notify();
  if (table_.ledger().owesAny(session->id)) schedule(session->id);
}

// ---- sessions ----

bool LeaseService::noteOpens(const std::shared_ptr<Session>& session,
                             const std::vector<OpenedFile>& opens) {
  bool fits = true;
  for (const auto& file : opens)
    if (isBelieved(*session, file)) fits &= sessions_.opened(*session, file);
  if (!fits) evict_(session, kTooManyOpens);
  return fits;
}

void LeaseService::attached(const Session& session) {
  if (auto found = recipients_.find(session.id); found != recipients_.end()) {
    found->second.calls = 0;
    found->second.changed.notify();
  }
  table_.ledger().resend(session.id);
}

void LeaseService::drop(SessionId session) {
  holds_.drop(session);
  table_.drop(session);
  if (auto recipient = recipients_.extract(session)) recipient.mapped().changed.notify();
  for (auto file = telling_.begin(); file != telling_.end();) {
    file->second.erase(session);
    file = file->second.empty() ? telling_.erase(file) : std::next(file);
  }
}

// ---- as long as the server runs ----

kj::Promise<void> LeaseService::run() {
  if (options_.pollInput) tasks_.add(clock_.run(options_.pollInput));
  for (auto periodEnds = clock_.now() + options_.contentionQuiet;;) {
    co_await timer_.afterDelay(options_.tick);
    checkDeadlines();
    shed();
    holds_.tick();
    if (clock_.now() >= periodEnds) {
      table_.endPeriod();
      periodEnds = clock_.now() + options_.contentionQuiet;
    }
    publish();
  }
}

void LeaseService::checkDeadlines() {
  for (auto id : table_.ledger().debtors()) {
    auto session = findResponsive(id);
    if (!session) continue;
    if (isOverdue(*session))
      evict_(session, kSilentAtRecall);
    else
      sendQueued(session, recipients_[id].calls + 1);
  }
}

// A client that keeps renewing may need longer than a lease duration. An OST that is down is no
// excuse: the client then replies without the file's report.
bool LeaseService::isOverdue(const Session& session) {
  const auto now = clock_.now();
  auto& recipient = recipients_[session.id];
  const auto reportedAt = recipient.reportInLogSince.lock();
  if (reportedAt && *reportedAt + kLogStall <= now) recipient.excusedAt = now;
  const auto sentAt = table_.ledger().oldest(session.id);
  return sentAt && now - std::max(*sentAt, recipient.excusedAt) >= options_.silenceMax;
}

std::shared_ptr<void> LeaseService::noteReportInLog(const Session& session) {
  if (session.ending) return nullptr;
  auto& oldest = recipients_[session.id].reportInLogSince;
  if (!oldest.expired()) return nullptr;
  auto since = std::make_shared<kj::TimePoint>(clock_.now());
  oldest = since;
  return since;
}

// Clients never return delegations. Above seven eighths of the limit, those that have most lose
// some, so that new ones can still be granted.
void LeaseService::shed() {
  const size_t wanted = options_.delegationsMax - options_.delegationsMax / 8;
  if (table_.size() <= wanted) return;
  std::vector<Holding> holdings;
  for (auto& session : sessions_.all())
    if (session->isIdle() || (session->callback != nullptr &&
                              clock_.now() < session->lastRenewal + options_.clientTerm / 2))
      holdings.push_back({session->id, table_.delegations(session->id)});
  // The last delegation of a directory counts twice.
  const size_t excess = std::min((table_.size() - wanted + 1) / 2, kShedPerTickMax);
  for (const auto& [session, count] : planShedding(std::move(holdings), excess))
    if (!table_.ledger().owesAny(session)) table_.shed(session, count);
}

void LeaseService::publish() {
  auto& contention = table_.contention();
  statistics_.delegations.set(table_.index().delegations());
  statistics_.contendedDirectories.set(contention.size());
  statistics_.contentions.add(contention.onsets() -
                              std::exchange(publishedOnsets_, contention.onsets()));
  auto stalled = (clock_.stalled() - publishedStall_) / kj::MILLISECONDS;
  publishedStall_ += stalled * kj::MILLISECONDS;
  statistics_.stalledMilliseconds.set(statistics_.stalledMilliseconds.value() + stalled);
}

// ---- files that some write while others keep pages of them ----

kj::Promise<bool> LeaseService::haveTell(InodeId file, Writers writers) {
  for (auto& writer : writers) {
    if (telling_[file].contains(writer->id)) continue;
    auto request = KJ_UNWRAP_OR(writer->callback, co_return false).tellWritesRequest();
    request.setInode(file.value);
    try {
      co_await timer_.timeoutAfter(kWriterPatience, request.send().ignoreResult());
    } catch (const kj::Exception&) {
      co_return false;
    }
    telling_[file].insert(writer->id);
  }
  co_return true;
}

bool LeaseService::fill(SessionId session, InodeId file, const Writers& writers) {
  auto telling = telling_.find(file);
  bool all = std::ranges::all_of(writers, [&](auto& writer) {
    return telling != telling_.end() && telling->second.contains(writer->id);
  });
  return all && table_.fill(session, file);
}

kj::Promise<bool> LeaseService::wrote(SessionId by, InodeId file) {
  table_.revokePages(by, file);
  auto pending = table_.pendingPages(by, file);
  const bool any = pending.has_value();
  if (!any) opened(by, file);
  for (; pending; pending = table_.pendingPages(by, file)) {
    co_await answeredByOthers(*pending, by);
    // A session that was awaited after a failover may have reclaimed pages.
    if (pending->what == Kept::kEverything) table_.revokePages(by, file);
  }
  co_return any;
}

void LeaseService::opened(SessionId writer, InodeId file) {
  auto found = telling_.find(file);
  if (found == telling_.end()) return;
  found->second.erase(writer);
  if (found->second.empty()) telling_.erase(found);
}

// ---- files whose writers hold writes back ----

kj::Promise<void> LeaseService::writtenBack(SessionId writer, InodeId file,
                                            kj::TimePoint deadline) {
  for (;;) {
    auto session = sessions_.find(writer);
    if (!session || !session->writesBack) co_return;
    if (deadline <= timer_.now())
      kj::throwFatalException(KJ_EXCEPTION(
          OVERLOADED, "timed out waiting for a client to flush a file", session->clientName));
    auto termEnds = session->lastRenewal + options_.clientTerm;
    if (termEnds <= clock_.now())
      evict_(session, "it is unresponsive, and other clients are waiting for its writes");
    KJ_IF_MAYBE (callback, session->callback) {
      auto late =
          clock_.atTime(termEnds).exclusiveJoin(timer_.atTime(deadline)).then([] { return false; });
      if (co_await askWritten(*callback, file).exclusiveJoin(kj::mv(late))) co_return;
    }
    if (sessions_.find(writer) != session) co_return;
    co_await recipients_[writer].changed.wait().exclusiveJoin(
        timer_.afterDelay(options_.retryDelay));
  }
}

}  // namespace trainfs::mds
