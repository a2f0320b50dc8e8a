#include "mds/cluster/chains/transitions.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds::chains {

namespace {

using enum MemberState;

bool nextEpoch(ChainRow& row) {
  ++row.epoch;
  row.activated = false;
  return true;
}

void enter(ChainMember& member, MemberState state, const Presence& presence) {
  member.state = state;
  member.ostVerifier = presence.ostVerifier;
  member.incarnation = presence.incarnation;
}

// `intact`: the member still has its unsynced writes.
void leave(ChainRow& row, ChainMember& member, bool intact) {
  const bool served = member.serves();
  member.state = kOffline;
  member.mustResign = false;
  if (!served || row.head() != nullptr) return;
  for (auto& other : row.members) other.state = kOffline;
  if (intact) member.state = kLast;
}

void becomeOnlyHead(ChainRow& row, ChainMember& member, const Presence& presence) {
  for (auto& other : row.members) other.state = kOffline;
  enter(member, kServing, presence);
  member.complete = true;
  member.isNew = false;
}

void removeMember(ChainRow& row, uint32_t ost) {
  std::erase_if(row.members, [&](const ChainMember& member) { return member.ost == ost; });
  if (row.former.size() == kFormerMembersMax) row.former.erase(row.former.begin());
  row.former.push_back(ost);
}

// Leaving members stay until the chain is whole, which a full row would prevent for good. One that
// is offline goes early if two members that stay are serving.
bool makeRoomInRow(ChainRow& row) {
  const auto stays = [](const ChainMember& member) { return member.serves() && !member.leaving; };
  if (std::ranges::count_if(row.members, stays) < 2) return false;
  for (const bool complete : {false, true}) {
    for (const auto& member : row.members) {
      if (!member.leaving || member.state != kOffline || member.complete != complete) continue;
      removeMember(row, member.ost);
      return true;
    }
  }
  return false;
}

bool activate(ChainRow& row) {
  if (row.activated) return false;
  row.activated = true;
  for (auto& member : row.members) member.complete = member.serves();
  return true;
}

bool promoteSyncing(ChainRow& row) {
  if (row.path().size() == row.serving()) return false;
  for (auto& member : row.members) {
    if (member.state != kSyncing) continue;
    member.state = kServing;
    member.complete = true;
    member.isNew = false;
  }
  return nextEpoch(row);
}

}  // namespace

ChainRow create(ChainId id, std::string pool, std::span<const Presence> members,
                uint64_t verifier) {
  ChainRow row{.id = id, .epoch = 1, .verifier = verifier, .pool = std::move(pool)};
  for (const auto& presence : members) {
    row.members.push_back({.ost = presence.ost, .complete = true});
    enter(row.members.back(), kServing, presence);
  }
  return row;
}

// A restart always ends the epoch: the member has forgotten the changes that it had in flight.
bool registered(ChainRow& row, const Presence& presence) {
  auto* member = row.find(presence.ost);
  if (member == nullptr || member->state == kOffline || member->incarnation == presence.incarnation)
    return false;
  if (member->state == kSyncing || member->ostVerifier != presence.ostVerifier)
    leave(row, *member, false);
  member->incarnation = presence.incarnation;
  return nextEpoch(row);
}

bool stopped(ChainRow& row, uint32_t ost) {
  auto* member = row.find(ost);
  if (member == nullptr || !member->getsChanges()) return false;
  leave(row, *member, true);
  return nextEpoch(row);
}

bool wiped(ChainRow& row, uint32_t ost) {
  auto* member = row.find(ost);
  if (member == nullptr || (member->state == kOffline && member->isNew && !member->complete))
    return false;
  leave(row, *member, false);
  member->complete = false;
  member->isNew = true;
  return nextEpoch(row);
}

bool admit(ChainRow& row, const Presence& presence) {
  auto* member = row.find(presence.ost);
  if (member == nullptr || member->state != kOffline || row.head() == nullptr) return false;
  enter(*member, kSyncing, presence);
  return nextEpoch(row);
}

bool revive(ChainRow& row, const Presence& presence, bool awaitedLast, uint64_t newVerifier) {
  auto* member = row.find(presence.ost);
  if (member == nullptr || row.head() != nullptr) return false;
  if (member->state != kLast || member->ostVerifier != presence.ostVerifier) {
    const bool otherIsLast = std::ranges::any_of(row.members, [&](const ChainMember& other) {
      return &other != member && other.state == kLast;
    });
    if (!member->complete || (otherIsLast && !awaitedLast)) return false;
    row.verifier = newVerifier;
  }
  becomeOnlyHead(row, *member, presence);
  return nextEpoch(row);
}

bool force(ChainRow& row, const Presence& presence, uint64_t newVerifier) {
  auto* member = row.find(presence.ost);
  if (member == nullptr || row.head() != nullptr) return false;
  for (auto& other : row.members) {
    other.complete = false;
    other.isNew = true;
  }
  row.verifier = newVerifier;
  becomeOnlyHead(row, *member, presence);
  return nextEpoch(row);
}

bool reported(ChainRow& row, uint32_t sender, const ChainReport& report) {
  const auto* member = row.find(sender);
  if (report.epoch != row.epoch || member == nullptr || !member->getsChanges()) return false;
  switch (report.kind) {
    case ChainReport::Kind::kActivate:
      return member == row.head() && activate(row);
    case ChainReport::Kind::kResynced:
      return member == row.head() && promoteSyncing(row);
    case ChainReport::Kind::kResigned:
      return stopped(row, sender);
    case ChainReport::Kind::kInterrupted:
      return nextEpoch(row);
    case ChainReport::Kind::kUnreachable:
      break;
  }
  return false;
}

bool askToResign(ChainRow& row, uint32_t ost) {
  auto* member = row.find(ost);
  if (member == nullptr || !member->getsChanges()) return false;
  if (!member->serves()) return stopped(row, ost);
  if (member->mustResign || row.serving() == 1) return false;
  member->mustResign = true;
  return true;
}

bool beginMove(ChainRow& row, uint32_t from, uint32_t to) {
  auto* old = row.find(from);
  if (old == nullptr || old->leaving || row.find(to) != nullptr) return false;
  const bool holdsNothing = old->isNew && !old->complete && row.head() != nullptr;
  if (!holdsNothing && row.members.size() == kChainMembersMax) {
    if (old->state != kOffline || !makeRoomInRow(row)) return false;
    old = row.find(from);
  }
  old->leaving = true;
  // The new member takes the old one's position, and so the role of head that placement counts on.
  row.members.insert(row.members.begin() + (old - row.members.data()) + 1,
                     ChainMember{.ost = to, .isNew = true});
  std::erase(row.former, to);
  if (holdsNothing) removeMember(row, from);
  return nextEpoch(row);
}

bool reverseMove(ChainRow& row, uint32_t ost) {
  auto* member = row.find(ost);
  if (member == nullptr || member->state != kOffline || member->leaving) return false;
  const auto stays = std::ranges::find_if(row.members, [](const ChainMember& other) {
    return other.leaving && other.serves() && !other.mustResign;
  });
  if (stays == row.members.end()) return false;
  stays->leaving = false;
  member->leaving = true;
  return nextEpoch(row);
}

bool finishMoves(ChainRow& row) {
  const auto stays = [](const ChainMember& member) { return member.serves() && !member.leaving; };
  if (std::cmp_less(std::ranges::count_if(row.members, stays), row.copies())) return false;
  const auto leaving = std::ranges::find_if(row.members, &ChainMember::leaving);
  if (leaving == row.members.end()) return false;
  if (leaving->serves()) return askToResign(row, leaving->ost);
  removeMember(row, leaving->ost);
  return nextEpoch(row);
}

}  // namespace trainfs::mds::chains
