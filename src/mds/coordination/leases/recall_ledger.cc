#include "mds/coordination/leases/recall_ledger.h"

namespace trainfs::mds {

namespace {

Recall allNamesOf(InodeId directory) {
  return {.what = Kept::kNames, .inode = directory};
}

bool isNameIn(const Recall& recall, InodeId directory) {
  return recall.what == Kept::kNames && recall.inode == directory;
}

bool hasOtherThan(const std::set<SessionId>& sessions, SessionId by) {
  return sessions.size() > 1 || !sessions.contains(by);
}

}  // namespace

void RecallLedger::add(SessionId session, const Recall& recall) {
  ++added_;
  auto& debtor = debtors_[session];
  auto [entry, isNew] = debtor.debts.try_emplace(recall);
  if (!isNew) {
    entry->second.again = entry->second.sent;
    return;
  }
  owedBy_[recall].insert(session);
  debtor.queue.push_back(recall);
  listeners_.queued(session);
}

std::vector<Recall> RecallLedger::takeBatch(SessionId session, kj::TimePoint now) {
  std::vector<Recall> batch;
  auto found = debtors_.find(session);
  if (found == debtors_.end()) return batch;
  auto& [debts, queue] = found->second;
  auto next = queue.begin();
  for (; next != queue.end() && batch.size() < kRecallsMax; ++next) {
    auto entry = debts.find(*next);
    if (entry == debts.end() || entry->second.sent) continue;
    auto& debt = entry->second;
    debt.sent = true;
    if (!debt.firstSent) debt.firstSent = now;
    batch.push_back(std::move(*next));
  }
  queue.erase(queue.begin(), next);
  return batch;
}

void RecallLedger::resend(SessionId session) {
  auto found = debtors_.find(session);
  if (found == debtors_.end()) return;
  for (auto& [recall, debt] : found->second.debts) {
    if (debt.sent) found->second.queue.push_back(recall);
    debt.sent = debt.again = false;
  }
  listeners_.queued(session);
}

void RecallLedger::answered(SessionId session, const Recall& recall) {
  auto found = debtors_.find(session);
  if (found == debtors_.end()) return;
  auto& debtor = found->second;
  auto entry = debtor.debts.find(recall);
  if (entry == debtor.debts.end()) return;
  if (entry->second.again) {
    entry->second = Debt();
    debtor.queue.push_back(recall);
    listeners_.queued(session);
    return;
  }
  debtor.debts.erase(entry);
  if (debtor.debts.empty()) debtors_.erase(found);
  unlist(session, recall);
}

void RecallLedger::drop(SessionId session) {
  auto gone = debtors_.extract(session);
  if (gone.empty()) return;
  for (const auto& [recall, debt] : gone.mapped().debts) unlist(session, recall);
}

void RecallLedger::unlist(SessionId session, const Recall& recall) {
  auto found = owedBy_.find(recall);
  auto& sessions = found->second;
  sessions.erase(session);
  if (sessions.size() == 1) listeners_.drained(recall, *sessions.begin());
  if (!sessions.empty()) return;
  owedBy_.erase(found);
  listeners_.drained(recall, std::nullopt);
}

bool RecallLedger::owes(SessionId session, const Recall& recall) const {
  auto found = debtors_.find(session);
  return found != debtors_.end() && found->second.debts.contains(recall);
}

bool RecallLedger::owesNames(SessionId session, InodeId directory) const {
  auto found = debtors_.find(session);
  if (found == debtors_.end()) return false;
  const auto& debts = found->second.debts;
  auto first = debts.lower_bound(allNamesOf(directory));
  return first != debts.end() && isNameIn(first->first, directory);
}

bool RecallLedger::othersOwe(SessionId by, const Recall& recall) const {
  auto found = owedBy_.find(recall);
  return found != owedBy_.end() && hasOtherThan(found->second, by);
}

std::optional<Recall> RecallLedger::namesOthersOwe(SessionId by, InodeId directory) const {
  for (auto at = owedBy_.lower_bound(allNamesOf(directory));
       at != owedBy_.end() && isNameIn(at->first, directory); ++at)
    if (hasOtherThan(at->second, by)) return at->first;
  return std::nullopt;
}

std::vector<SessionId> RecallLedger::debtors() const {
  std::vector<SessionId> sessions;
  sessions.reserve(debtors_.size());
  for (const auto& [session, debtor] : debtors_) sessions.push_back(session);
  return sessions;
}

std::optional<kj::TimePoint> RecallLedger::oldest(SessionId session) const {
  std::optional<kj::TimePoint> oldest;
  auto found = debtors_.find(session);
  if (found == debtors_.end()) return oldest;
  for (const auto& [recall, debt] : found->second.debts)
    if (debt.firstSent && (!oldest || *debt.firstSent < *oldest)) oldest = debt.firstSent;
  return oldest;
}

}  // namespace trainfs::mds
