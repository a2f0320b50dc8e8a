#include "mds/state/accounting/totals_ledger.h"

#include <algorithm>
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/paged_scan.h"

namespace trainfs::mds {
namespace {

// All replicas must do the same work for a command, so this belongs to kLevelScale.
constexpr size_t kPassedDirectoriesMax = 2048;

template <typename Record>
void storeTotalsRecords(Txn& txn, const std::map<std::string, Record>& records) {
  for (const auto& [key, record] : records) {
    if (record == Record{})
      txn.erase(key);
    else
      txn.put(key, encodeTotals(record));
  }
}

// False: there may be more.
bool eraseTotalsPage(Txn& txn) {
  const auto keys = keysOf(txn, kTotalsPrefix, kCountedRecordsPerPage);
  for (const auto& key : keys) txn.erase(key);
  return keys.size() < kCountedRecordsPerPage;
}

}  // namespace

void restartTotals(Txn& txn) {
  txn.put(kTotalsCursorKey, kTotalsPrefix);
  countTotals(txn);
}

void countTotals(Txn& txn) {
  const TotalsCursor cursor(txn);
  if (!cursor.exists() || cursor.isComplete()) return;
  if (!cursor.hasErased() && !eraseTotalsPage(txn)) return;
  const uint16_t mdt = mdtIndex(txn);
  TotalsLedger ledger(txn);
  const auto count = [&](std::string_view key, std::string_view) {
    const auto contribution = contributionOf(txn, mdt, key);
    ledger.add(contribution.directory, contribution.totals);
  };
  ScanPage page({.recordsMax = kCountedRecordsPerPage});
  std::string next;
  for (const auto prefix : kCountedPrefixes) {
    const std::string from = std::max(cursor.next(), std::string(prefix));
    if (next.empty() && from.starts_with(prefix)) next = page.read(txn, from, prefix, count);
  }
  txn.put(kTotalsCursorKey, next);
  ledger.store();
}

// ---- TotalsLedger ----

TotalsLedger::TotalsLedger(Txn& txn) : txn_(txn), mdt_(mdtIndex(txn)) {}

template <typename Record>
Record& TotalsLedger::load(std::map<std::string, Record>& loaded, const TotalsKey& key) {
  const auto [place, isNew] = loaded.try_emplace(totalsKey(key));
  if (!isNew) return place->second;
  if (const auto record = findTotals<Record>(txn_, key))
    place->second = *record;
  else
    isCorrupt_ = true;
  return place->second;
}

TotalsRecord& TotalsLedger::change(InodeId directory) {
  unpassed_.insert(directory);
  return load(directories_, {TotalsKey::kDirectory, {directory, 0}});
}

void TotalsLedger::addToShare(const ShareId& id, const DirectoryTotals& totals) {
  load(outgoing_, {TotalsKey::kOutgoing, id}).present += totals;
  marks_[totalsKey({TotalsKey::kUnsent, id})] = true;
}

void TotalsLedger::add(InodeId directory, const DirectoryTotals& totals) {
  if (directory == kNoInode) return;
  if (directory.birthMdt() == mdt_)
    change(directory).own += totals;
  else
    addToShare({directory, 0}, totals);
}

void TotalsLedger::addToParent(const PassedTotals& passed, const DirectoryTotals& totals) {
  const InodeId parent = passed.to.first;
  if (parent == kNoInode) return;
  if (parent.birthMdt() == mdt_)
    change(parent).forChild(passed.isSnapshots) += totals;
  else
    addToShare(passed.to, totals);
}

bool TotalsLedger::pass(const std::vector<InodeId>& directories) {
  unpassed_.insert(directories.begin(), directories.end());
  for (size_t steps = 0; steps < kPassedDirectoriesMax && !unpassed_.empty(); ++steps) {
    // A directory is usually newer than its parent, which then passes on all children at once.
    const InodeId directory = *unpassed_.rbegin();
    auto& record = change(directory);
    unpassed_.erase(directory);
    marks_[totalsKey({TotalsKey::kUnpassed, {directory, 0}})] = false;
    const auto wanted = totalsToPass(txn_, directory, record);
    const auto before = std::exchange(record.passed, wanted);
    if (before == wanted) continue;
    addToParent(before, -before.totals);
    addToParent(wanted, wanted.totals);
  }
  return unpassed_.empty();
}

void TotalsLedger::receive(uint16_t sender, const TotalsShare& share) {
  auto& stored = load(incoming_, {TotalsKey::kIncoming, share.id, sender});
  const IncomingShare wanted{share.totals,
                             !share.totals.isZero() && namesSnapshots(txn_, share.id)};
  const auto before = std::exchange(stored, wanted);
  if (before == wanted) return;
  auto& record = change(share.id.first);
  record.forChild(before.isSnapshots) += -before.totals;
  record.forChild(wanted.isSnapshots) += wanted.totals;
  load(digests_, {.kind = TotalsKey::kReceivedDigest, .mdt = sender}).sum +=
      digestOfShare(sender, share) - digestOfShare(sender, {share.id, before.totals});
}

void TotalsLedger::acknowledge(const TotalsShare& share) {
  auto& stored = load(outgoing_, {TotalsKey::kOutgoing, share.id});
  load(digests_, {.kind = TotalsKey::kSentDigest, .mdt = share.id.first.birthMdt()}).sum +=
      digestOfShare(mdt_, share) - digestOfShare(mdt_, {share.id, stored.sent});
  stored.sent = share.totals;
  marks_[totalsKey({TotalsKey::kUnsent, share.id})] = stored.present != stored.sent;
}

void TotalsLedger::store() {
  if (isCorrupt_) return txn_.put(kTotalsCursorKey, kTotalsPrefix);
  storeTotalsRecords(txn_, directories_);
  storeTotalsRecords(txn_, outgoing_);
  storeTotalsRecords(txn_, incoming_);
  storeTotalsRecords(txn_, digests_);
  for (const InodeId directory : unpassed_)
    marks_[totalsKey({TotalsKey::kUnpassed, {directory, 0}})] = true;
  for (const auto& [key, isWanted] : marks_) {
    if (txn_.get(key).has_value() == isWanted) continue;
    if (isWanted)
      txn_.put(key, {});
    else
      txn_.erase(key);
  }
}

// ---- TotalsTxn ----

void TotalsTxn::beforeChange(std::string_view key) {
  if (isCountedKey(key)) return remember(key);
  // A write mark is part of what its file adds.
  constexpr size_t kMarkKeyBytes = 2 + sizeof(InodeId) + sizeof(SessionId);
  if (key.size() == kMarkKeyBytes && key.starts_with(allInodesPrefix(Relation::kWriter)))
    remember(inodeKey(parseRelationKey(key).inode));
}

void TotalsTxn::remember(std::string_view key) {
  if (!cursor_ && cursor_.emplace(inner_).exists()) mdt_ = mdtIndex(inner_);
  if (cursor_->hasPassed(key) && !before_.contains(key))
    before_.emplace(key, contributionOf(inner_, mdt_, key));
}

void TotalsTxn::commit() {
  std::optional<TotalsLedger> ledger;
  for (const auto& [key, before] : before_) {
    const auto after = contributionOf(inner_, mdt_, key);
    if (after == before) continue;
    if (!ledger) ledger.emplace(inner_);
    ledger->add(before.directory, -before.totals);
    ledger->add(after.directory, after.totals);
  }
  before_.clear();
  if (ledger) ledger->store();
}

}  // namespace trainfs::mds
