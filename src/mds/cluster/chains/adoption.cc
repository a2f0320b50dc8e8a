#include "mds/cluster/chains/adoption.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds::chains {
namespace {

constexpr uint64_t kSuspendedVerifier = 0x7375'7370'656e'6464;  // any other one is random
constexpr std::chrono::minutes kAdoptionBusyMax{10};

void forgetData(ChainMember& member) {
  member.state = MemberState::kOffline;
  member.complete = member.mustResign = false;
  member.isNew = true;
}

bool hasLatestData(const ChainMember& member) {
  return member.serves() || member.state == MemberState::kLast || member.complete;
}

}  // namespace

ChainRow suspended(ChainRow row) {
  for (auto& member : row.members) forgetData(member);
  row.former.clear();  // one of them may have become a member again
  row.verifier = kSuspendedVerifier;
  return row;
}

bool isSuspended(const ChainRow& row) {
  return row.verifier == kSuspendedVerifier;
}

Adoption::Adoption(const ChainTable& table, Moment patience, Moment now)
    : patience_(patience), deadline_(now + kAdoptionBusyMax) {
  for (const auto& [id, row] : table.rows())
    if (isSuspended(row)) waiting_[row.id];
  isActive_ = !waiting_.empty();
}

void Adoption::report(uint32_t ost, const std::vector<ChainRow>& rows, const ChainTable& table,
                      Moment now) {
  if (!isActive_) return;
  reported_.insert(ost);
  for (const auto& row : rows) {
    const bool isUnknown = !table.rows().contains(row.id.value) && waiting_.size() < kChainsMax;
    if (isSuspended(row) || (!isUnknown && !waiting_.contains(row.id))) continue;
    Candidate& candidate = waiting_[row.id];
    candidate.epochs[ost] = row.epoch;
    if (candidate.row && std::pair(row.epoch, row.activated) <=
                             std::pair(candidate.row->epoch, candidate.row->activated))
      continue;
    candidate.row = row;
    candidate.since = now;
  }
}

// A later epoch would have had its head among the members with the latest data. So the row is the
// last one if they all have reported none after it.
std::optional<ChainRow> Adoption::decide(const Candidate& candidate, Moment now) const {
  if (!candidate.row) return std::nullopt;
  ChainRow row = *candidate.row;
  size_t needed = 0;
  size_t heard = 0;
  size_t knowing = 0;
  for (auto& member : row.members) {
    const bool knows = candidate.epochs.contains(member.ost);
    if (hasLatestData(member)) {
      ++needed;
      heard += reported_.contains(member.ost) ? 1 : 0;
      knowing += knows ? 1 : 0;
    }
    // Its disk has been replaced since.
    if (reported_.contains(member.ost) && !knows) forgetData(member);
  }
  const bool hasWaited = now >= candidate.since + patience_;
  const bool isSettled = needed != 0 && heard == needed;
  if (!isSettled && !(hasWaited && (needed == 0 || 2 * knowing > needed))) return std::nullopt;
  if (row.isGroup()) return adoptedGroup(candidate);
  // One that has missed the last epoch may have missed changes too.
  const auto isCurrent = [&](const ChainMember& member) {
    const auto known = candidate.epochs.find(member.ost);
    return known != candidate.epochs.end() && known->second == row.epoch;
  };
  if (std::ranges::any_of(row.members,
                          [&](auto& each) { return each.serves() && isCurrent(each); }))
    for (auto& member : row.members)
      if (member.getsChanges() && !isCurrent(member)) forgetData(member);
  // It may be an older copy of its disk, so its resync compares all objects.
  for (auto& member : row.members)
    if (!member.serves() && !isCurrent(member)) member.isNew = true;
  if (row.head() == nullptr)
    for (auto& member : row.members)
      if (member.state == MemberState::kSyncing) member.state = MemberState::kOffline;
  return row;
}

// A member that has missed epochs has missed no fragments. But the row may not be the last one if
// an OST has not reported. That OST may have left the group, or have joined it again.
ChainRow Adoption::adoptedGroup(const Candidate& candidate) const {
  ChainRow row = *candidate.row;
  std::erase_if(row.former, [&](uint32_t ost) { return !reported_.contains(ost); });
  for (auto& member : row.members) {
    if (!reported_.contains(member.ost))
      member.isNew = true;  // it stays complete, so rebuilds that need it wait
    else if (!candidate.epochs.contains(member.ost))
      forgetData(member);
    if (member.isNew) member.state = MemberState::kOffline;
  }
  return row;
}

std::vector<ChainRow> Adoption::takeDue(const ChainTable& table, Moment now) {
  std::vector<ChainRow> due;
  std::erase_if(waiting_, [&](const auto& entry) {
    const auto present = table.rows().find(entry.first.value);
    const bool isInTable = present != table.rows().end();
    if (isInTable && !isSuspended(present->second)) return true;  // the operator has forced it
    auto row = decide(entry.second, now);
    if (!row) return false;
    row->epoch = std::max(row->epoch, isInTable ? present->second.epoch : 0) + 1;
    row->activated = false;
    due.push_back(*std::move(row));
    return true;
  });
  return due;
}

}  // namespace trainfs::mds::chains
