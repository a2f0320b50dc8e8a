#include "mds/maintenance/totals/totals_service.h"

#include <set>
#include <utility>

#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/readers/readers.h"
#include "mds/readers/touch.h"
#include "mds/replica/net/session_access.h"
#include "mds/replica/net/wire.h"
#include "mds/state/accounting/totals.h"
#include "mds/state/accounting/totals_ledger.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kSweepInterval = 2 * kj::SECONDS;
constexpr kj::Duration kVerifySharesInterval = 30 * kj::SECONDS;
constexpr kj::Duration kCountPageDelay = 2 * kj::MILLISECONDS;
constexpr kj::Duration kTotalsWaitMax = 1 * kj::SECONDS;
constexpr kj::Duration kTotalsRetryDelay = 20 * kj::MILLISECONDS;
// A client reports the size of a file shortly after close() has returned.
constexpr kj::Duration kTotalsReportDelay = 100 * kj::MILLISECONDS;

bool hasUnpassedTotals(const View& view) {
  return !totalsIds(view, {TotalsKey::kUnpassed}, kEndOfShares, 1).empty();
}

// The coordinator may already have told its client that such a transaction is done.
void addPromisedDirectories(const View& view, std::set<InodeId>& directories) {
  for (const auto& promise : promises(view)) {
    for (const auto& part : promise.parts.inodes)
      directories.insert({part.lost.first, part.gained.first});
    for (const auto& made : promise.parts.newInodes)
      directories.insert(decodeInode(made.inode, made.record).parent);
  }
  directories.erase(kNoInode);
}

void addUnsentDirectories(const View& view, std::set<InodeId>& directories) {
  for (ShareId from; directories.size() <= kAwaitedDirectoriesMax;) {
    const auto found = totalsIds(view, {TotalsKey::kUnsent, from}, kEndOfShares, 1);
    if (found.empty()) return;
    directories.insert(found.front().first);
    // No name has this hash, so the key is corrupt. The next search would find it again.
    if (found.front().second == UINT64_MAX) {
      directories.insert(kNoInode);
      return;
    }
    from = {found.front().first, UINT64_MAX};
  }
}

// ---- these load records for the loop or the writer; see readers/touch.h ----

void touchTotals(const View& view, InodeId directory) {
  const auto record = findTotals<TotalsRecord>(view, {TotalsKey::kDirectory, {directory, 0}});
  const InodeId parent = totalsToPass(view, directory, record.value_or(TotalsRecord{})).to.first;
  (void)findTotals<TotalsRecord>(view, {TotalsKey::kDirectory, {parent, 0}});
}

void touchTotalsCount(const View& view) {
  const uint16_t mdt = mdtIndex(view);
  size_t left = kCountedRecordsPerPage;
  view.scan(TotalsCursor(view).next(), "", [&](std::string_view key, std::string_view /*value*/) {
    const InodeId directory =
        isCountedKey(key) ? contributionOf(view, mdt, key).directory : kNoInode;
    (void)findTotals<TotalsRecord>(view, {TotalsKey::kDirectory, {directory, 0}});
    return --left != 0;
  });
}

void touchTotalsStatus(const View& view) {
  std::set<InodeId> directories;
  addUnsentDirectories(view, directories);
  (void)hasUnpassedTotals(view);
  (void)shareDigests(view, TotalsKey::kSentDigest);
  (void)shareDigests(view, TotalsKey::kReceivedDigest);
}

}  // namespace

TotalsService::TotalsService(const PolicyParts& parts, Participant::Peers mdts,
                             const ShareSender::Peers& others)
    : parts_(parts),
      mdts_(std::move(mdts)),
      others_(others),
      mdt_(mdtIndex(*parts.store.snapshot())),
      sender_(parts, others) {}

// ---- passing changes up ----

kj::Promise<void> TotalsService::run() {
  for (auto verifyAt = parts_.timer.now();;) {
    if (!isWanted_) co_await wanted_.wait().exclusiveJoin(parts_.timer.afterDelay(kSweepInterval));
    const bool wasWanted = std::exchange(isWanted_, false);
    const TotalsCursor cursor(*parts_.store.snapshot());
    if (cursor.exists() && !cursor.isComplete()) {
      co_await parts_.readers.load(touchTotalsCount);
      const auto outcome = co_await parts_.commands.run(CountTotalsOp{});
      isWanted_ = outcome.error == 0;
      co_await parts_.timer.afterDelay(kCountPageDelay);
    }
    const uint64_t number = ++lastBegun_;
    const bool isComplete = co_await sweep();
    if (isComplete) lastCompleted_ = number;
    if (!isComplete && wasWanted) co_await parts_.timer.afterDelay(kCountPageDelay);
    completed_.notify();
    const bool verifies = parts_.timer.now() >= verifyAt;
    if (verifies) verifyAt = parts_.timer.now() + kVerifySharesInterval;
    sender_.start(verifies);
  }
}

kj::Promise<bool> TotalsService::sweep() {
  bool isComplete = true;
  for (ShareId from;;) {
    if (!TotalsCursor(*parts_.store.snapshot()).hasErased()) co_return true;
    const auto findPage = [from](const View& view) {
      auto page = totalsIds(view, {TotalsKey::kUnpassed, from}, kEndOfShares, kTotalsPerCommandMax);
      for (const auto& id : page) touchTotals(view, id.first);
      return page;
    };
    const auto ids = co_await parts_.readers.scan(findPage);
    if (ids.empty()) co_return isComplete;
    PassTotalsOp op;
    for (const auto& id : ids) op.directories.push_back(id.first);
    const auto outcome = co_await parts_.commands.run(std::move(op));
    if (outcome.error != 0) co_return false;
    if (outcome.value == kTotalsRemain) isComplete = false;
    if (ids.size() < kTotalsPerCommandMax) co_return isComplete;
    from = {{ids.back().first.value + 1}, 0};
  }
}

void TotalsService::wake() {
  isWanted_ = true;
  wanted_.notify();
}

kj::Promise<void> TotalsService::awaitSweep() {
  const uint64_t number = lastBegun_ + 1;
  while (lastCompleted_ < number && hasUnpassedTotals(*parts_.store.snapshot())) {
    wake();
    co_await completed_.wait();
  }
}

// ---- requests of MDTs ----

kj::Promise<Result<ShareReceipt>> TotalsService::receiveTotals(ReceiveTotalsOp op) {
  if (!TotalsCursor(*parts_.store.snapshot()).hasErased()) co_return Errno(EAGAIN);
  const uint16_t sender = op.sender;
  Outcome outcome;
  if (!op.shares.empty() || op.first < op.end)
    outcome = co_await parts_.commands.run(std::move(op));
  if (outcome.error != 0) co_return Errno(outcome.error);
  co_return ShareReceipt{
      .isComplete = outcome.value != kTotalsRemain,
      .digest = shareDigest(*parts_.store.snapshot(), TotalsKey::kReceivedDigest, sender)};
}

kj::Promise<TotalsStatus> TotalsService::totalsStatus(bool verifies) {
  if (!TotalsCursor(*parts_.store.snapshot()).isComplete()) co_return TotalsStatus{};
  if (!parts_.readers.isInMemory(touchTotalsStatus))
    co_await parts_.readers.load(touchTotalsStatus);
  co_await parts_.commands.settled();
  std::set<InodeId> awaited;
  addPromisedDirectories(*parts_.store.snapshot(), awaited);
  const uint64_t received = shareDigests(*parts_.store.snapshot(), TotalsKey::kReceivedDigest);
  co_await awaitSweep().exclusiveJoin(
      parts_.timer.afterDelay(kTotalsWaitMax).then([&] { awaited.insert(kNoInode); }));
  sender_.start(verifies);
  const auto view = parts_.store.snapshot();
  addUnsentDirectories(*view, awaited);
  if (awaited.size() > kAwaitedDirectoriesMax) awaited = {kNoInode};
  co_return TotalsStatus{.isCounted = TotalsCursor(*view).isComplete(),
                         .balance = shareDigests(*view, TotalsKey::kSentDigest) - received,
                         .awaited = {awaited.begin(), awaited.end()}};
}

// ---- requests of clients ----

kj::Promise<void> TotalsService::serve(std::shared_ptr<Session> session, Call call) {
  const InodeId directory{call.getParams().getInode()};
  Identity caller = decode(call.getParams().getIdentity());
  if (session->access) session->access->mapIdentity(caller);
  if (auto pages = parts_.readers.prefetch(touchTotals, directory)) co_await *pages;
  auto report = read(directory, caller.uid);
  if (report && call.getParams().getWaits()) {
    const auto progress = co_await catchUp(directory).exclusiveJoin(
        parts_.timer.afterDelay(kTotalsWaitMax).then([] { return Progress::kBehind; }));
    report = progress != Progress::kUncounted ? read(directory, caller.uid) : Errno(EAGAIN);
    if (report) report->isCurrent = progress == Progress::kCurrent;
  }
  auto results = call.getResults();
  results.setError(report.errnoOrZero());
  if (!report) co_return;
  results.setCurrent(report->isCurrent);
  auto counters = results.initCounters(kTotalsCounters.size());
  for (size_t i = 0; i < kTotalsCounters.size(); ++i)
    counters.set(i, report->totals.*kTotalsCounters[i]);
}

Result<TotalsReport> TotalsService::read(InodeId directory, uint32_t uid) const {
  const auto view = parts_.store.snapshot();
  const TotalsCursor cursor(*view);
  if (!cursor.exists()) return Errno(EOPNOTSUPP);
  const auto inode = directory.birthMdt() == mdt_ ? findInode(*view, directory) : std::nullopt;
  if (!inode) return Errno(ESTALE);
  if (!inode->isDirectory()) return Errno(ENOTDIR);
  // Totals include subdirectories that the caller may not read.
  if (uid != 0 && uid != inode->attributes.uid) return Errno(EPERM);
  if (inode->parent == kNoInode) return Errno(ENOENT);
  const auto record = findTotals<TotalsRecord>(*view, {TotalsKey::kDirectory, {directory, 0}});
  if (!cursor.isComplete() || !record) return Errno(EAGAIN);
  return TotalsReport{.totals = visibleTotals(*inode, *record)};
}

kj::Promise<TotalsService::Progress> TotalsService::catchUp(InodeId directory) {
  try {
    for (bool verifies = false, awaitedReports = false;;) {
      uint64_t balance = 0;
      std::set<InodeId> awaited;
      const auto statuses = co_await statusOfAll(verifies);
      for (const auto& status : statuses) {
        if (!status.isCounted) co_return Progress::kUncounted;
        balance += status.balance;
        awaited.insert(status.awaited.begin(), status.awaited.end());
      }
      verifies = balance != 0;
      bool isBehind = verifies;
      if (!isBehind) isBehind = co_await hasAnyBelow(directory, std::move(awaited));
      if (!isBehind) {
        const auto report = read(directory, 0);
        if (!report || report->totals.inUse == 0 || std::exchange(awaitedReports, true))
          co_return Progress::kCurrent;
      }
      co_await parts_.timer.afterDelay(isBehind ? kTotalsRetryDelay : kTotalsReportDelay);
    }
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot bring directory totals up to date: {}", words(exception));
  }
  co_return Progress::kBehind;
}

kj::Promise<kj::Array<TotalsStatus>> TotalsService::statusOfAll(bool verifies) {
  kj::Vector<kj::Promise<TotalsStatus>> statuses;
  statuses.add(totalsStatus(verifies));
  for (const auto& other : parts_.mdts.others())
    if (other.first != mdt_) statuses.add(others_(other.first).totalsStatus(verifies));
  return kj::joinPromises(statuses.releaseAsArray());
}

kj::Promise<bool> TotalsService::hasAnyBelow(InodeId top, std::set<InodeId> directories) {
  if (directories.contains(kNoInode)) co_return true;
  // Each directory is visited once, so that even a cycle in corrupt metadata ends.
  std::vector<InodeId> next(directories.begin(), directories.end());
  while (!next.empty()) {
    const InodeId directory = next.back();
    next.pop_back();
    if (auto pages = parts_.readers.prefetch(touchPath, directory)) co_await *pages;
    const auto ascent = co_await mdts_(directory.birthMdt()).ascend(directory, top);
    if (!ascent || ascent->found) co_return true;
    if (ascent->above != kNoInode && directories.insert(ascent->above).second)
      next.push_back(ascent->above);
  }
  co_return false;
}

}  // namespace trainfs::mds
