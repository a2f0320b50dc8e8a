// The part of the Supervisor that decides the states of a parity group's members, and which of them
// are replaced. See docs/design/parity.md, "Groups".
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "mds/cluster/chains/adoption.h"
#include "mds/cluster/chains/group_transitions.h"
#include "mds/cluster/chains/member_choice.h"
#include "mds/cluster/chains/supervisor.h"
#include "mds/cluster/chains/transitions.h"
#include "protocol/group_rows.h"
#include "striping/rebuild_space.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/types.h"

namespace trainfs::mds::chains {

namespace {

bool isTooFullToRebuild(const Site& site) {
  return site.totalBytes != 0 && !hasSpaceForRebuild(site.totalBytes, site.availableBytes);
}

}  // namespace

// ---- states ----

void Supervisor::settleGroup(ChainRow& row, Instant now) {
  ChainNotes& notes = notes_[row.id.value];
  bool changed = false;
  for (const ChainMember& member : row.members) {
    const OstState& state = stateOf(member.ost);
    if (state.lost && state.hasStopped())
      changed |= group::lost(row, member.ost);
    else if (state.hasStopped() || (state.diskFailed && !needsFailedDisk(row, member)))
      changed |= group::stopped(row, member.ost);
  }
  if (!isSuspended(row)) changed |= admitToGroup(row, notes, now);
  changed |= group::stopSourceless(row);
  if (changed) commit(row);
  finishGroupMoves(row);

  std::erase_if(notes.resignations,
                [&](const auto& entry) { return row.find(entry.first) == nullptr; });
  const auto hasFailed = [&](const ChainMember& member) { return stateOf(member.ost).diskFailed; };
  if (row.isWritable() && std::ranges::none_of(row.members, hasFailed))
    unsettled_.erase(row.id.value);
  else
    unsettled_.insert(row.id.value);
}

// A failed disk that can still be read serves while the healthy ones leave the group no margin.
bool Supervisor::needsFailedDisk(const ChainRow& row, const ChainMember& member) {
  const FragmentSet healthy = fragmentsAmong(row.members, [this](const ChainMember& other) {
    return other.serves() && stateOf(other.ost).isHealthy();
  });
  return !member.isNew && !healthy.test(member.fragment) && healthy.count() <= codeOf(row.id).data;
}

// Members with data go first, because they are the sources of the new ones.
bool Supervisor::admitToGroup(ChainRow& row, const ChainNotes& notes, Instant now) {
  bool changed = false;
  for (const bool isNew : {false, true}) {
    for (const ChainMember& member : row.members) {
      if (member.getsChanges() || member.isNew != isNew) continue;
      const OstState& state = stateOf(member.ost);
      if (!state.isUp() || state.lost || (state.diskFailed && !needsFailedDisk(row, member)))
        continue;
      if (const auto found = notes.resignations.find(member.ost);
          found != notes.resignations.end()) {
        const Duration backOff = row.margin() < 0 ? kBackOffFirst : found->second.backOff;
        if (now < found->second.times.back() + backOff) continue;
      }
      changed |= group::admit(row, state.presence);
    }
  }
  if (row.margin() >= 0) return changed;
  std::vector<Presence> present;
  for (const ChainMember& member : row.members)
    if (const OstState& state = stateOf(member.ost); state.isHealthy() && !state.lost)
      present.push_back(state.presence);
  return group::serveRemains(row, present) || changed;
}

// A successor that is down or has a failed disk must not cost the group its predecessor.
void Supervisor::finishGroupMoves(ChainRow& row) {
  std::vector<uint32_t> replaced;
  for (const ChainMember& member : row.members) {
    const ChainMember* successor = member.leaving ? group::partnerOf(row, member) : nullptr;
    if (successor != nullptr && stateOf(successor->ost).isHealthy()) replaced.push_back(member.ost);
  }
  for (const uint32_t ost : replaced)
    if (group::finishMove(row, ost)) commit(row);
}

// ---- member moves ----

bool Supervisor::isFullTarget(const ChainMember& member) {
  const OstState& state = stateOf(member.ost);
  return member.state == MemberState::kSyncing && state.isHealthy() &&
         isTooFullToRebuild(state.site);
}

// False: the best targets are busy with other moves.
bool Supervisor::rebuildFragment(ChainRow& row, uint32_t from, Sites targets, Instant now) {
  const ChainMember* member = row.find(from);
  if (member == nullptr || member->leaving || !group::hasSource(row, member->fragment)) return true;
  const ChainMember* partner = group::partnerOf(row, *member);
  const bool canReverse = partner != nullptr && stateOf(partner->ost).isHealthy();
  // The move only rebalances, so it is not worth a worse placement.
  const bool isOptional = canReverse && partner->serves() && !config_.isDraining(partner->ost);
  const bool isFull = isFullTarget(*member);

  auto sites = sitesWithout(row, from);
  const uint64_t bytes = estimatedBytes(row);
  const auto judge = [&](const Site& site) -> std::optional<uint32_t> {
    if (isTooFullToRebuild(site) || !mayJoinGroup(row, member->fragment, site)) return std::nullopt;
    const bool mayFill = site.spareBytes() / (site.incoming + 1) < bytes;
    const bool busy = site.incoming >= kMovesPerTargetMax;
    const bool wasMember = std::ranges::find(row.former, site.ost) != row.former.end();
    // Otherwise the fragment would wander between full OSTs.
    if (isFull && (mayFill || wasMember)) return std::nullopt;
    const uint32_t drawback = (mayFill ? 4 : 0) + (busy ? 2 : 0) + (wasMember ? 1 : 0);
    // A target receives K times what it stores, so the one with the most moves finishes last.
    return (drawback * kMovesPerTargetMax) + (busy ? 0 : site.incoming);
  };
  const Site* target = chooseMember(table_, sites, targets, rulesFor(row.id), judge);
  if (target != nullptr && isOptional) {
    sites.push_back(target);
    const uint32_t flaws = flawsOf(sites, rulesFor(row.id));
    sites.back() = &stateOf(partner->ost).site;
    if (flaws > flawsOf(sites, rulesFor(row.id))) target = nullptr;
  }

  if (target != nullptr) {
    if (target->incoming >= kMovesPerTargetMax) return false;
    startMove(row, from, target->ost, now);
  } else if ((isFull ? isOptional : canReverse) && group::reverseMove(row, from)) {
    commit(row);
    settle(row, now);
  } else {
    heldBack_ = "no OST can take over the fragments on OST " + std::to_string(from) +
                "; add an OST with free space on another node" +
                (row.pool.empty() ? "" : " to pool '" + row.pool + "'");
  }
  return true;
}

// A leaving member that serves keeps its node for itself, because its move may be reversed.
bool Supervisor::mayJoinGroup(const ChainRow& row, uint32_t fragment, const Site& site) {
  return std::ranges::none_of(row.members, [&](const ChainMember& member) {
    return member.ost == site.ost ||
           (member.leaving && member.serves() && member.fragment != fragment &&
            stateOf(member.ost).site.node == site.node);
  });
}

}  // namespace trainfs::mds::chains
