#include "client/oss/replica_table.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <bit>
#include <mutex>
#include <numeric>
#include <tuple>
#include <utility>

namespace trainfs::client {

namespace {

// A new map ends this wait early.
constexpr std::chrono::milliseconds kRowWait{100};
constexpr std::chrono::milliseconds kPausedProbeInterval{200};
// Only the head answers reads of an object until about 5 s after its last change.
constexpr std::chrono::seconds kHeadAfterWrite{6}, kHeadAfterReferral{3};
// So many referrals, none longer than the gap after the last, are a sign of a dataset that is new.
constexpr uint32_t kReferralsOfNewData = 8;
constexpr std::chrono::milliseconds kReferralGap{100};
// Members count as equally fast unless their latencies differ by more than this.
constexpr int kSlowerFactor = 3;
constexpr std::chrono::milliseconds kSlowerMargin{2};

constexpr uint8_t memberBit(uint32_t position) {
  return static_cast<uint8_t>(1u << position);
}

// The port rotates with the turn too. If the two counts have a common factor, a member is skipped
// whenever both rotations start over. Any `count * ports` consecutive turns thus reach every pair.
uint8_t memberInTurn(uint64_t turn, uint8_t members, uint32_t ports) {
  const uint32_t count = std::popcount(members);
  const uint64_t skipped = turn / std::lcm(count, ports) % std::gcd(count, ports);
  for (uint64_t left = (turn + skipped) % count; left > 0; --left) members &= members - 1;
  return static_cast<uint8_t>(std::countr_zero(members));
}

}  // namespace

std::chrono::milliseconds retryDelay(uint32_t refusals) {
  constexpr std::chrono::milliseconds kLeast{5}, kMost{500};
  return std::min<std::chrono::milliseconds>(kLeast * (1u << std::min(refusals, 10u)), kMost);
}

void ChainRoute::pause(uint32_t epoch, TimePoint now) {
  if (epoch == head().epoch && pausedEpoch_.exchange(epoch) != epoch) probeAt_ = now;
}

bool ChainRoute::claimProbe(TimePoint now) {
  TimePoint due = probeAt_;
  return now >= due && probeAt_.compare_exchange_strong(due, now + kPausedProbeInterval);
}

ReplicaTable::ReplicaTable(const DataClientOptions& options)
    : node_(options.node),
      rack_(options.rack),
      salt_(blockSum(node_.data(), node_.size())),
      statistics_(options.statistics) {}

// ---- The table ----

void ReplicaTable::setMap(const ClusterMap& map) {
  std::lock_guard lock(mutex_);
  bool moved = false;
  for (const OstAddress& address : map.osts) {
    Ost& ost = ostAt(address.index);
    if (map.mdt >= ost.views.size()) ost.views.resize(map.mdt + 1);
    OstView& view = ost.views[map.mdt];
    view.active = address.active;
    view.lost = address.lost;
    if (address.ports.empty()) continue;
    view.hasAddress = true;
    ost.ports = address.ports.size();
    moved |= ost.node != address.node || ost.rack != address.rack;
    ost.node = address.node;
    ost.rack = address.rack;
  }
  if (moved) measureDistances();
  for (const ChainRow& row : map.chains) takeRow(row);
  ostCount_ = std::max<size_t>({ostCount_, osts_.size(), map.ostCount});
}

ReplicaTable::Ost& ReplicaTable::ostAt(uint32_t index) {
  Ost& ost = osts_[index];
  ost.index = index;
  return ost;
}

void ReplicaTable::takeRow(const ChainRow& row) {
  if (row.isGroup()) return takeGroupRow(row);
  if (row.epoch == 0 || row.members.size() > kChainMembersMax) return;
  Chain& chain = chains_[row.id.value];
  if (row.epoch <= chain.route.head().epoch) return;
  chain.members.clear();
  for (bool serves : {true, false})
    for (const ChainMember& member : row.members)
      if (member.serves() == serves) chain.members.push_back(&ostAt(member.ost));
  chain.serving = row.serving();
  chain.route.head_.store(
      {.ost = chain.serving > 0 ? chain.members.front()->index : kNoHead, .epoch = row.epoch},
      std::memory_order_release);
}

void ReplicaTable::measureDistances() {
  auto isHere = [this](const Ost& ost) { return !node_.empty() && ost.node == node_; };
  std::string rack = rack_;
  for (const auto& [index, ost] : osts_)
    if (rack.empty() && isHere(ost)) rack = ost.rack;
  for (auto& [index, ost] : osts_) {
    ost.distance = !rack.empty() && ost.rack == rack ? Distance::kRack : Distance::kFar;
    if (isHere(ost)) ost.distance = Distance::kNode;
  }
}

ReplicaTable::Distance ReplicaTable::distanceTo(uint32_t ost) const {
  const auto lock = mutex_.share();
  auto found = osts_.find(ost);
  return found == osts_.end() ? Distance::kFar : found->second.distance;
}

bool ReplicaTable::isLost(uint16_t mdt, const Chain& chain) {
  return !chain.members.empty() &&
         std::ranges::all_of(chain.members, [=](const Ost* ost) { return ost->in(mdt).lost; });
}

bool ReplicaTable::isLost(uint16_t mdt, ChainId chain) const {
  const auto lock = mutex_.share();
  auto found = chains_.find(chain.value);
  return found != chains_.end() && isLost(mdt, found->second);
}

bool ReplicaTable::isDown(uint16_t mdt, ChainId chain) const {
  const auto lock = mutex_.share();
  auto found = chains_.find(chain.value);
  if (found == chains_.end()) return false;
  if (isParityGroup(chain)) return isGroupDown(mdt, chain, found->second);
  for (uint32_t i = 0; i < found->second.serving; ++i)
    if (found->second.members[i]->in(mdt).active) return false;
  return !isLost(mdt, found->second);
}

ReplicaTable::Serving ReplicaTable::serving(ChainId chain) const {
  const auto lock = mutex_.share();
  auto found = chains_.find(chain.value);
  if (found == chains_.end()) return {};
  Serving serving{.epoch = found->second.route.head().epoch, .count = found->second.serving};
  for (uint32_t i = 0; i < serving.count; ++i) serving.osts[i] = found->second.members[i]->index;
  return serving;
}

std::vector<CopyPlace> ReplicaTable::servingCopies(uint16_t mdt, ChainId chain) const {
  if (isParityGroup(chain)) return servingHolders(mdt, chain);
  const Serving members =
      isReplicated(chain) ? serving(chain) : Serving{.count = 1, .osts = {chain.value}};
  std::vector<CopyPlace> copies;
  const auto lock = mutex_.share();
  for (uint32_t i = 0; i < members.count; ++i) {
    const auto found = osts_.find(members.osts[i]);
    if (found != osts_.end() && found->second.in(mdt).active)
      copies.push_back({found->first, found->second.node, found->second.rack});
  }
  return copies;
}

ReplicaTable::Members ReplicaTable::readable(uint16_t mdt, const Chain& chain) {
  Members members = 0;
  for (uint32_t i = 0; i < chain.serving; ++i)
    if (OstView view = chain.members[i]->in(mdt); view.hasAddress && !view.lost)
      members |= memberBit(i);
  return members;
}

// ---- Choosing a member ----

std::optional<std::chrono::milliseconds> ReplicaTable::choose(Request& request, TimePoint now) {
  const auto lock = mutex_.share();
  auto found = chains_.find(request.chain.value);
  if (found == chains_.end()) return kRowWait;
  request.replica.route = &found->second.route;
  request.replica.routedAt = now;
  if (isParityGroup(request.chain)) return chooseHolder(request, found->second);
  return request.op == BulkOp::kRead ? chooseReader(request, found->second, now)
                                     : chooseHead(request, found->second, now);
}

std::optional<std::chrono::milliseconds> ReplicaTable::chooseHead(Request& request, Chain& chain,
                                                                  TimePoint now) {
  if ((readable(request.mdt, chain) & memberBit(0)) == 0) return kRowWait;
  const uint32_t head = chain.members.front()->index;
  if (request.isChange()) {
    request.replica.isProbe = chain.route.isPaused();
    if (request.replica.isProbe && !chain.route.claimProbe(now)) return kRowWait;
    const bool resent = head != request.ost && std::exchange(request.replica.epoch, 0) != 0;
    if (resent && statistics_ != nullptr) ++statistics_->changesToNewHead;
    if (request.op != BulkOp::kSync)
      headHints_.add(request.slices.front().object, now + kHeadAfterWrite);
  }
  request.ost = head;
  return std::nullopt;
}

std::optional<std::chrono::milliseconds> ReplicaTable::chooseReader(Request& request, Chain& chain,
                                                                    TimePoint now) {
  ReplicaState& state = request.replica;
  const uint32_t epoch = chain.route.head().epoch;
  if (std::exchange(state.membersEpoch, epoch) != epoch) {
    state.tried = state.failed = 0;
    state.timeouts = 0;
    state.stays = false;
  }
  if (std::exchange(state.stays, false)) return std::nullopt;
  const Members all = readable(request.mdt, chain);
  if (all == 0) return kRowWait;
  const Members candidates = all & ~state.tried;
  if (candidates == 0) {
    state.tried = 0;
    return retryDelay(request.refusals++);
  }
  state.position = best(request, chain, candidates, now);
  Ost& ost = *chain.members[state.position];
  if (ost.health.failures() != 0) ost.health.postponeProbe(now);
  state.health = &ost.health;
  request.ost = ost.index;
  return std::nullopt;
}

uint8_t ReplicaTable::best(const Request& request, const Chain& chain, Members candidates,
                           TimePoint now) const {
  const Slice& slice = request.slices.front();
  const bool beingWritten = headHints_.contains(slice.object, now);
  // Placement spreads the heads of a file's stripes evenly. If the stripes have to share OSTs, a
  // choice by hash would put several on one OST and leave others idle.
  const bool isWide = slice.stripes > 1 && slice.stripes * copiesOf(request.chain) > ostCount_;
  const bool headWinsTie = isWide || now < readsNewDataUntil_.load(std::memory_order_relaxed);
  const uint64_t seed = objectHash(slice.object) ^ salt_;

  // Lower is better: first the tier, then the latency, then the hash.
  using Tier = std::tuple<bool, uint32_t, bool, Distance>;
  std::array<Tier, kChainMembersMax> tiers;
  std::optional<Tier> bestTier;
  for (uint32_t i = 0; i < chain.serving; ++i) {
    if ((candidates & memberBit(i)) == 0) continue;
    const Ost& ost = *chain.members[i];
    // A read that has been delayed already does not serve as a probe.
    const bool probes = !request.replica.hasMoved && ost.health.isProbeDue(now);
    // The nodes of a job often share a rack, whose one copy cannot serve them all.
    const bool ignoresRack = request.hotTurn && ost.distance == Distance::kRack;
    tiers[i] = {!ost.in(request.mdt).active, probes ? 0 : ost.health.failures(),
                beingWritten && i != 0, ignoresRack ? Distance::kFar : ost.distance};
    if (!bestTier || tiers[i] < *bestTier) bestTier = tiers[i];
  }
  std::array<std::optional<OstHealth::Duration>, kChainMembersMax> latencies;
  OstHealth::Duration least = std::chrono::hours(1);
  for (uint32_t i = 0; i < chain.serving; ++i) {
    if (tiers[i] != bestTier) candidates &= ~memberBit(i);
    if ((candidates & memberBit(i)) == 0) continue;
    latencies[i] = chain.members[i]->health.baseLatency(now);
    least = std::min(least, latencies[i].value_or(least));
  }
  for (uint32_t i = 0; i < chain.serving; ++i)
    if (latencies[i] && *latencies[i] > (kSlowerFactor * least) + kSlowerMargin)
      candidates &= ~memberBit(i);
  if (request.hotTurn && candidates != 0)
    return memberInTurn(*request.hotTurn, candidates, chain.members.front()->ports);
  uint8_t chosen = 0;
  std::optional<uint64_t> lowest;
  for (uint32_t i = 0; i < chain.serving; ++i) {
    if ((candidates & memberBit(i)) == 0) continue;
    const uint64_t weight = headWinsTie && i == 0 ? 0 : scramble(seed + chain.members[i]->index);
    if (lowest && weight >= *lowest) continue;
    lowest = weight;
    chosen = static_cast<uint8_t>(i);
  }
  return chosen;
}

// ---- Moving a read ----

ReplicaTable::Alternative ReplicaTable::alternative(const Request& request) const {
  const auto lock = mutex_.share();
  const Chain& chain = chains_.at(request.chain.value);
  if (isParityGroup(request.chain)) return otherFragments(request, chain);
  Members others = readable(request.mdt, chain);
  const bool sameEpoch = request.replica.membersEpoch == chain.route.head().epoch;
  const Members tried = sameEpoch ? request.replica.tried : 0;
  for (uint32_t i = 0; i < chain.serving; ++i) {
    const Ost& ost = *chain.members[i];
    if (ost.index == request.ost) others &= ~memberBit(i);
    if ((others & ~tried & memberBit(i)) != 0 && ost.in(request.mdt).active &&
        ost.health.failures() == 0)
      return Alternative::kHealthy;
  }
  return others != 0 ? Alternative::kDoubtful : Alternative::kNone;
}

bool ReplicaTable::leave(Request& request, ReadMove reason, TimePoint now) {
  if (isParityGroup(request.chain)) {
    failFragment(request, reason, now);
    return false;
  }
  ReplicaState& state = request.replica;
  state.tried |= memberBit(state.position);
  if (reason == ReadMove::kError || reason == ReadMove::kChecksum)
    state.failed |= memberBit(state.position);
  if (reason == ReadMove::kSlow) ++state.timeouts;
  state.hasMoved = true;
  request.badSums = 0;
  if (state.health->failed(state.routedAt, now))
    spdlog::info("OST{:04x}: a read failed or was slow ({}); reading other copies for now",
                 request.ost, kReadMoveNames[static_cast<size_t>(reason)]);

  const auto lock = mutex_.share();
  const Chain& chain = chains_.at(request.chain.value);
  const Members all = readable(request.mdt, chain);
  const bool sameEpoch = state.membersEpoch == chain.route.head().epoch;
  const bool failedHere = (state.failed & memberBit(state.position)) != 0;
  if (sameEpoch && failedHere && all != 0 && (all & ~state.failed) == 0) return false;
  if (statistics_ != nullptr) ++statistics_->readsMoved[static_cast<size_t>(reason)];
  return true;
}

void ReplicaTable::noteLatency(uint32_t ost, std::chrono::nanoseconds latency) {
  const auto lock = mutex_.share();
  if (auto found = osts_.find(ost); found != osts_.end()) found->second.health.noteLatency(latency);
}

void ReplicaTable::referToHead(Request& request, TimePoint now) {
  ReplicaState& state = request.replica;
  // If the referral comes from the supposed head, the row is stale and any other may be the head.
  state.tried |= state.position == 0 ? memberBit(0) : static_cast<Members>(~memberBit(0));
  headHints_.add(request.slices.front().object, now + kHeadAfterReferral);
  if (now - referredAt_.exchange(now) > kReferralGap) referrals_ = 0;
  if (++referrals_ >= kReferralsOfNewData) readsNewDataUntil_ = now + kHeadAfterReferral;
  if (statistics_ != nullptr) ++statistics_->readsReferred;
}

}  // namespace trainfs::client
