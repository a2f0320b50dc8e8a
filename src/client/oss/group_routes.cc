// The part of ReplicaTable that concerns parity groups.
#include <spdlog/spdlog.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

#include "client/oss/replica_table.h"
#include "protocol/group_rows.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {

void ReplicaTable::takeGroupRow(const ChainRow& row) {
  if (row.epoch == 0) return;
  Chain& chain = chains_[row.id.value];
  if (row.epoch <= chain.route.head().epoch) return;
  chain.members.clear();
  chain.holders.clear();
  const bool isSuspended = looksSuspended(row);
  for (const ChainMember& member : row.members) {
    if (member.fragment >= codeOf(row.id).fragments()) continue;
    const bool hasData = isSuspended || member.serves() || member.complete || !member.isNew;
    chain.members.push_back(&ostAt(member.ost));
    chain.holders.push_back({.ost = chain.members.back(),
                             .fragment = member.fragment,
                             .serves = member.serves(),
                             .hasData = hasData});
  }
  chain.route.head_.store({.ost = kNoHead, .epoch = row.epoch}, std::memory_order_release);
}

// A member without data counts as lost: its rebuild needs the same blocks as a degraded read.
FragmentState ReplicaTable::stateOf(uint16_t mdt, const Holder& holder) {
  const OstView view = holder.ost->in(mdt);
  if (view.lost || !holder.hasData) return FragmentState::kLost;
  if (!holder.serves || !view.hasAddress) return FragmentState::kDown;
  return view.active && holder.ost->health.failures() == 0 ? FragmentState::kReady
                                                           : FragmentState::kSuspect;
}

GroupState ReplicaTable::groupState(uint16_t mdt, ChainId group, uint32_t& probes) {
  GroupState states{};
  const auto lock = mutex_.share();
  const auto found = chains_.find(group.value);
  if (found == chains_.end()) return states;
  states.fill(FragmentState::kLost);
  for (const Holder& holder : found->second.holders) {
    const FragmentState state = stateOf(mdt, holder);
    states.at(holder.fragment) = std::min(states.at(holder.fragment), state);
    if (state != FragmentState::kSuspect || !holder.ost->in(mdt).active) continue;
    const TimePoint now = std::chrono::steady_clock::now();
    if (!holder.ost->health.isProbeDue(now)) continue;
    holder.ost->health.postponeProbe(now);
    probes |= 1U << holder.fragment;
  }
  return states;
}

bool ReplicaTable::servesFragment(const Request& request) const {
  const auto lock = mutex_.share();
  return std::ranges::any_of(chains_.at(request.chain.value).holders, [&](const Holder& holder) {
    return holder.ost->index == request.ost && holder.serves && holder.ost->in(request.mdt).active;
  });
}

bool ReplicaTable::isGroupDown(uint16_t mdt, ChainId group, const Chain& chain) {
  const auto exists = [mdt](const Holder& holder) {
    return stateOf(mdt, holder) != FragmentState::kLost;
  };
  const FragmentSet answering = fragmentsAmong(chain.holders, [&](const Holder& holder) {
    return exists(holder) && holder.serves && holder.ost->in(mdt).active;
  });
  return !areEnoughFor(group, answering) && answering != fragmentsAmong(chain.holders, exists);
}

std::vector<CopyPlace> ReplicaTable::servingHolders(uint16_t mdt, ChainId group) const {
  std::vector<CopyPlace> places;
  const auto lock = mutex_.share();
  const auto found = chains_.find(group.value);
  if (found == chains_.end()) return places;
  for (const Holder& holder : found->second.holders) {
    const Ost& ost = *holder.ost;
    if (holder.serves && ost.in(mdt).active)
      places.push_back({.ost = ost.index, .node = ost.node, .rack = ost.rack});
  }
  return places;
}

std::optional<std::chrono::milliseconds> ReplicaTable::chooseHolder(Request& request,
                                                                    const Chain& chain) {
  const auto fragment = fragmentOf(request.slices.front().object);
  Ost* best = nullptr;
  FragmentState bestState = FragmentState::kDown;
  for (const Holder& holder : chain.holders) {
    if (holder.fragment != fragment) continue;
    const FragmentState state = stateOf(request.mdt, holder);
    if (state >= bestState) continue;
    best = holder.ost;
    bestState = state;
  }
  if (best == nullptr) {
    request.replica.failure = EHOSTDOWN;
    return std::chrono::milliseconds(0);
  }
  request.ost = best->index;
  request.replica.health = &best->health;
  return std::nullopt;
}

// Decoding reads K times as much, so it does not help if the other members are slow too.
ReplicaTable::Alternative ReplicaTable::otherFragments(const Request& request, const Chain& chain) {
  const FragmentSet fast = fragmentsAmong(chain.holders, [&request](const Holder& holder) {
    return holder.ost->index != request.ost &&
           stateOf(request.mdt, holder) == FragmentState::kReady &&
           holder.ost->health.readTimeout() < kReadTimeoutMost;
  });
  return areEnoughFor(request.chain, fast) ? Alternative::kHealthy : Alternative::kDoubtful;
}

// Decoding costs K times as much as another replica, so a short stall must not cause a second of
// it.
void ReplicaTable::failFragment(Request& request, ReadMove reason, TimePoint now) {
  request.replica.failure = EHOSTDOWN;
  if (!request.replica.health->failedWithEarlyProbe(request.replica.routedAt, now)) return;
  spdlog::info("OST{:04x}: a request failed or was slow ({}); reading other fragments for now",
               request.ost, kReadMoveNames.at(static_cast<size_t>(reason)));
}

}  // namespace trainfs::client
