#include "mds/cluster/chains/group_transitions.h"

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/chains/transitions.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/types.h"

namespace trainfs::mds::chains::group {

namespace {

bool raiseEpoch(ChainRow& row) {
  ++row.epoch;
  return true;
}

void notePresence(ChainMember& member, const Presence& presence) {
  member.ostVerifier = presence.ostVerifier;
  member.incarnation = presence.incarnation;
}

void startServing(ChainMember& member) {
  member.state = MemberState::kServing;
  member.complete = true;
  member.isNew = false;
}

void makeFormer(ChainRow& row, uint32_t ost) {
  std::erase_if(row.members, [&](const ChainMember& member) { return member.ost == ost; });
  if (row.former.size() == kFormerMembersMax) row.former.erase(row.former.begin());
  row.former.push_back(ost);
}

// A leaving member is never rebuilt.
void markLeaving(ChainMember& member) {
  member.leaving = true;
  if (!member.serves()) member.state = MemberState::kOffline;
}

}  // namespace

ChainRow create(ChainId id, std::string pool, std::span<const Presence> members,
                uint64_t verifier) {
  ChainRow row{.id = id, .epoch = 1, .verifier = verifier, .pool = std::move(pool)};
  for (const Presence& presence : members) {
    ChainMember member{.ost = presence.ost, .fragment = static_cast<uint8_t>(row.members.size())};
    notePresence(member, presence);
    startServing(member);
    row.members.push_back(member);
  }
  return row;
}

bool hasSource(const ChainRow& row, uint32_t fragment) {
  return row.holderOf(fragment) != nullptr || row.margin() >= 0;
}

const ChainMember* partnerOf(const ChainRow& row, const ChainMember& member) {
  const auto found = std::ranges::find_if(row.members, [&](const ChainMember& other) {
    return other.fragment == member.fragment && other.ost != member.ost;
  });
  return found == row.members.end() ? nullptr : &*found;
}

bool registered(ChainRow& row, const Presence& presence) {
  ChainMember* member = row.find(presence.ost);
  if (member == nullptr || !member->getsChanges()) return false;
  if (member->incarnation == presence.incarnation && member->ostVerifier == presence.ostVerifier)
    return false;
  if (!member->serves()) member->state = MemberState::kOffline;
  notePresence(*member, presence);
  return raiseEpoch(row);
}

bool stopped(ChainRow& row, uint32_t ost) {
  ChainMember* member = row.find(ost);
  if (member == nullptr || !member->getsChanges()) return false;
  member->state = MemberState::kOffline;
  return raiseEpoch(row);
}

bool lost(ChainRow& row, uint32_t ost) {
  ChainMember* member = row.find(ost);
  if (member == nullptr || (!member->getsChanges() && !member->complete)) return false;
  member->state = MemberState::kOffline;
  member->complete = false;
  return raiseEpoch(row);
}

bool wiped(ChainRow& row, uint32_t ost) {
  ChainMember* member = row.find(ost);
  if (member == nullptr || (!member->getsChanges() && !member->complete && member->isNew))
    return false;
  member->state = MemberState::kOffline;
  member->complete = false;
  member->isNew = true;
  return raiseEpoch(row);
}

bool admit(ChainRow& row, const Presence& presence) {
  ChainMember* member = row.find(presence.ost);
  if (member == nullptr || member->getsChanges()) return false;
  if (member->isNew) {
    if (member->leaving || !hasSource(row, member->fragment)) return false;
    member->state = MemberState::kSyncing;
    member->complete = false;
  } else {
    startServing(*member);
  }
  notePresence(*member, presence);
  return raiseEpoch(row);
}

bool stopSourceless(ChainRow& row) {
  bool changed = false;
  for (const ChainMember& member : row.members)
    if (member.state == MemberState::kSyncing && !hasSource(row, member.fragment))
      changed |= group::stopped(row, member.ost);
  return changed;
}

bool reported(ChainRow& row, uint32_t sender, const ChainReport& report) {
  ChainMember* member = row.find(sender);
  if (report.epoch != row.epoch || member == nullptr) return false;
  if (report.kind == ChainReport::Kind::kResigned) return group::stopped(row, sender);
  const bool rebuilds = member->serves() ? member->isNew : member->getsChanges();
  if (report.kind != ChainReport::Kind::kResynced || !rebuilds || !hasSource(row, member->fragment))
    return false;
  startServing(*member);
  return raiseEpoch(row);
}

// Of two members with one fragment, the first is the older one, and so has at least as much.
bool serveRemains(ChainRow& row, std::span<const Presence> present) {
  if (row.margin() >= 0) return false;
  ChainRow next = row;
  for (ChainMember& member : next.members) {
    if (next.holderOf(member.fragment) != nullptr) continue;
    const ChainMember* partner = partnerOf(next, member);
    const auto presence = std::ranges::find(present, member.ost, &Presence::ost);
    if (!member.isNew || presence == present.end() || (partner != nullptr && !partner->isNew))
      return false;
    notePresence(member, *presence);
    member.state = MemberState::kServing;
    member.complete = true;  // other rebuilds wait for what it has
  }
  row = std::move(next);
  return raiseEpoch(row);
}

bool beginMove(ChainRow& row, uint32_t from, uint32_t to) {
  const ChainMember* old = row.find(from);
  if (old == nullptr || old->leaving || row.find(to) != nullptr) return false;
  const uint8_t fragment = old->fragment;
  std::erase(row.former, to);
  if (const ChainMember* partner = partnerOf(row, *old)) {
    const bool isBetter = old->complete ? !partner->serves() : !old->isNew && partner->isNew;
    makeFormer(row, isBetter ? partner->ost : from);
  }
  const auto source = std::ranges::find(row.members, fragment, &ChainMember::fragment);
  markLeaving(*source);
  row.members.insert(source + 1, ChainMember{.ost = to, .isNew = true, .fragment = fragment});
  return raiseEpoch(row);
}

bool reverseMove(ChainRow& row, uint32_t ost) {
  ChainMember* member = row.find(ost);
  if (member == nullptr || member->leaving) return false;
  const ChainMember* partner = partnerOf(row, *member);
  if (partner == nullptr) return false;
  row.find(partner->ost)->leaving = false;
  markLeaving(*member);
  return raiseEpoch(row);
}

bool finishMove(ChainRow& row, uint32_t ost) {
  const ChainMember* member = row.find(ost);
  if (member == nullptr || !member->leaving) return false;
  const ChainMember* successor = partnerOf(row, *member);
  if (successor == nullptr || !successor->serves() || successor->isNew) return false;
  makeFormer(row, ost);
  return raiseEpoch(row);
}

}  // namespace trainfs::mds::chains::group
