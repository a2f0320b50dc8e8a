// The part of the Supervisor that creates chains and moves their members.
#include <algorithm>

#include "mds/cluster/chains/group_transitions.h"
#include "mds/cluster/chains/supervisor.h"

namespace trainfs::mds::chains {

namespace {

// Limits the work of one step: a search for a member looks at each OST of a pool.
constexpr size_t kCandidatesPerStep = 250'000;
constexpr size_t kImprovementRowsPerStep = 1024, kImprovementSearchesPerStep = 32;
// A move that only improves the placement leaves most of the target's slots to rebuilds.
constexpr uint32_t kImprovementsPerTargetMax = 2;
// It also gives the target at most this multiple of its share of the chains. Otherwise the first
// OST of a new rack would get a copy of everything.
constexpr double kImprovementLoadMax = 2;

size_t searchesPerStep(size_t osts) {
  return std::max<size_t>(kCandidatesPerStep / std::max<size_t>(osts, 1), 16);
}

// The member that placement counts on as the head.
uint32_t firstStaying(const ChainRow& row) {
  const auto found = std::ranges::find(row.members, false, &ChainMember::leaving);
  return found == row.members.end() ? row.members.front().ost : found->ost;
}

double chainsPerByte(Sites sites) {
  double chains = 0;
  double bytes = 1;
  for (const Site* site : sites) {
    chains += site->chains;
    bytes += static_cast<double>(site->totalBytes);
  }
  return chains / bytes;
}

}  // namespace

PlacementRules Supervisor::rules() const {
  return {.twoRacks = config_.valueOf(kCopiesInTwoRacks, 0) != 0,
          .shareNodes = config_.valueOf(kCopiesShareNodes, 0) != 0};
}

PlacementRules Supervisor::rulesFor(ChainId id) const {
  return isParityGroup(id) ? PlacementRules{.perRackMax = codeOf(id).parity} : rules();
}

bool Supervisor::inMaintenance(uint32_t ost) const {
  return std::ranges::binary_search(config_.maintenance, ost);
}

const Pool* Supervisor::findPool(const std::string& name) const {
  const auto found = std::ranges::find(config_.pools, name, &Pool::name);
  return found == config_.pools.end() ? nullptr : &*found;
}

// Those that are healthy and not draining. No pool: of all OSTs.
std::vector<const Site*> Supervisor::sitesOf(const Pool* pool) const {
  std::vector<const Site*> sites;
  for (const auto& [index, state] : osts_)
    if (state.isHealthy() && !config_.isDraining(index) &&
        (pool == nullptr || std::ranges::binary_search(pool->osts, index)))
      sites.push_back(&state.site);
  return sites;
}

// ---- new chains ----

void Supervisor::createChains() {
  size_t budget = searchesPerStep(osts_.size());
  mayLackChains_ = false;
  for (const auto& kind : kinds_) {
    const bool isGroup = isParityGroup(firstOfKind(kind.second));
    if (isGroup ? createGroupsOf(kind, budget) : createChainsOf(kind, budget)) continue;
    mayLackChains_ = true;
    return;
  }
}

// Every OST gets its first chain before any gets its second. False: the budget has run out.
bool Supervisor::createChainsOf(const Kind& kind, size_t& budget) {
  const auto& [poolName, copies] = kind;
  const Pool* pool = findPool(poolName);
  if (pool == nullptr && !poolName.empty()) return true;
  std::map<uint32_t, uint64_t> headed;
  // New files do not use a chain with a member that has left the pool.
  const auto fitsPool = [&](const ChainMember& member) {
    return pool == nullptr || member.leaving || std::ranges::binary_search(pool->osts, member.ost);
  };
  for (const auto& [id, row] : table_.rows())
    if (kindOf(row.id) == copies && row.pool == poolName &&
        std::ranges::all_of(row.members, fitsPool))
      ++headed[firstStaying(row)];
  const auto sites = sitesOf(pool);
  const uint64_t perOst = config_.valueOf(kChainsPerOst, kChainsPerOstDefault);
  for (uint64_t round = 0; round < perOst; ++round) {
    for (const Site* head : sites) {
      if (headed[head->ost] > round || head->chains >= kMembershipsMax) continue;
      if (budget < copies) return false;
      if (table_.isFull() || !createChain(kind, *head, sites)) return true;
      budget -= copies - 1;
    }
  }
  return true;
}

// False: too few nodes are up.
bool Supervisor::createChain(const Kind& kind, const Site& head, Sites candidates) {
  std::vector<const Site*> sites{&head};
  const auto choose = [&](bool needsSpace) {
    return chooseMember(table_, sites, candidates, rules(), [&](const Site& site) {
      const bool fits = site.chains < kMembershipsMax && (!needsSpace || site.spareBytes() > 0);
      return fits ? std::optional<uint32_t>(0) : std::nullopt;
    });
  };
  while (sites.size() < kind.second) {
    const Site* next = choose(true);
    if (next == nullptr) next = choose(false);
    if (next == nullptr) return false;
    sites.push_back(next);
  }
  std::vector<Presence> members;
  for (const Site* site : sites) members.push_back(stateOf(site->ost).presence);
  commit(table_.add(create(table_.nextId(kind.second), kind.first, members, newVerifier())));
  return true;
}

// ---- member moves ----

// The chains of a pool that is gone or empty may use any OST.
Sites Supervisor::targetsFor(const ChainRow& row, SitesByPool& cache) const {
  const auto [at, isNew] = cache.try_emplace(row.pool);
  if (isNew) {
    const Pool* pool = findPool(row.pool);
    at->second = sitesOf(pool != nullptr && !pool->osts.empty() ? pool : nullptr);
    std::erase_if(at->second, [&](const Site* site) {
      return site->spareBytes() == 0 || site->chains >= kMembershipsMax || inMaintenance(site->ost);
    });
  }
  return at->second;
}

// The members that stay, apart from `ost`.
std::vector<const Site*> Supervisor::sitesWithout(const ChainRow& row, uint32_t ost) {
  std::vector<const Site*> sites;
  for (const auto& member : row.members)
    if (!member.leaving && member.ost != ost) sites.push_back(&stateOf(member.ost).site);
  return sites;
}

// MDT0 does not know the size of a chain. This is the mean of the chains on its head, or for a
// parity group on its first serving member.
uint64_t Supervisor::estimatedBytes(const ChainRow& row) {
  const Site& head = stateOf(row.head()->ost).site;
  return (head.totalBytes - std::min(head.availableBytes, head.totalBytes)) / head.chains;
}

void Supervisor::planMoves(Instant now) {
  heldBack_.clear();
  const auto due = findDueMoves(now);
  size_t down = 0;
  size_t all = 0;
  for (const auto& [index, state] : osts_) {
    if (state.lost) continue;
    ++all;
    if (!state.isHealthy()) ++down;
  }
  if (2 * down > all) {
    if (!due.empty())
      heldBack_ = "more than half of the OSTs are down (" + std::to_string(down) + " of " +
                  std::to_string(all) + "); start them, or give them up with 'tfs ost lost'";
    return;
  }
  SitesByPool cache;
  bool waiting = false;
  for (size_t i = 0; i < std::min(due.size(), searchesPerStep(osts_.size())); ++i) {
    ChainRow& row = *table_.find({due[i].chain});
    notes_[row.id.value].searchedAt = now;
    const Sites targets = targetsFor(row, cache);
    waiting |= row.isGroup() ? !rebuildFragment(row, due[i].ost, targets, now)
                             : !rebuild(row, due[i].ost, targets, now);
  }
  if (!waiting) improvePlacement(cache, now);
}

// The most urgent first. Also counts the moves into each OST.
std::vector<Supervisor::DueMove> Supervisor::findDueMoves(Instant now) {
  for (auto& [index, state] : osts_) state.site.incoming = 0;
  std::vector<DueMove> due;
  for (const uint32_t id : unsettled_) {
    const ChainRow& row = table_.at({id});
    for (const auto& member : row.members) {
      if (member.leaving || !canMove(row, member)) continue;
      OstState& state = stateOf(member.ost);
      if (member.isNew && !member.serves()) ++state.site.incoming;
      if (!isDue(row, member, now)) continue;
      if (state.lost || !inMaintenance(member.ost))
        due.push_back({row.margin(), notes_[id].searchedAt, id, member.ost});
      else if (heldBack_.empty())
        heldBack_ = "OST " + std::to_string(member.ost) + " is in maintenance";
    }
  }
  addDrainMoves(due);
  std::ranges::sort(due);
  return due;
}

// Whether a successor would get the member's data now.
bool Supervisor::canMove(const ChainRow& row, const ChainMember& member) {
  if (row.isGroup()) return group::hasSource(row, member.fragment);
  return row.head() != nullptr && stateOf(row.head()->ost).isUp();
}

// One member of a chain or group at a time. It serves until its successor does.
void Supervisor::addDrainMoves(std::vector<DueMove>& due) {
  std::set<uint32_t> moving;
  for (const DueMove& move : due) moving.insert(move.chain);
  for (const uint32_t ost : config_.draining) {
    for (const uint32_t id : table_.chainsOf(ost)) {
      const ChainRow& row = table_.at({id});
      if (!canMove(row, *row.find(ost)) || row.members.size() != membersOf(row.id) ||
          !moving.insert(id).second)
        continue;
      due.push_back({row.margin(), notes_[id].searchedAt, id, ost});
    }
  }
}

bool Supervisor::isDue(const ChainRow& row, const ChainMember& member, Instant now) {
  const OstState& state = stateOf(member.ost);
  if (row.isGroup() && isFullTarget(member)) return true;
  // A group may need a failed disk until its successor serves.
  if (member.state != MemberState::kOffline && !(row.isGroup() && state.diskFailed)) return false;
  if (!state.isHealthy()) {
    const std::chrono::seconds after(config_.valueOf(kRebuildAfter, kRebuildAfterDefault));
    return (state.hasStopped() || state.diskFailed) && (state.lost || now >= state.since + after);
  }
  const auto& resignations = notes_[row.id.value].resignations;
  const auto found = resignations.find(member.ost);
  return found != resignations.end() && found->second.times.size() == kResignationsForMove &&
         now < found->second.times.front() + kResignationMemory;
}

// False: the best targets are busy with other moves.
bool Supervisor::rebuild(ChainRow& row, uint32_t from, Sites targets, Instant now) {
  const auto staying = sitesWithout(row, from);
  if (row.find(from) == nullptr || staying.empty()) return true;
  const uint64_t bytes = estimatedBytes(row);
  const auto judge = [&](const Site& site) -> std::optional<uint32_t> {
    if (row.find(site.ost) != nullptr) return std::nullopt;
    const bool mayFill = site.spareBytes() / (site.incoming + 1) < bytes;
    const bool busy = site.incoming >= kMovesPerTargetMax;
    const bool wasMember = std::ranges::find(row.former, site.ost) != row.former.end();
    return (mayFill ? 4 : 0) + (busy ? 2 : 0) + (wasMember ? 1 : 0);
  };
  if (const Site* target = chooseMember(table_, staying, targets, rules(), judge)) {
    if (target->incoming >= kMovesPerTargetMax) return false;
    startMove(row, from, target->ost, now);
  } else if (reverseMove(row, from)) {
    commit(row);
    settle(row, now);
  } else {
    heldBack_ = "no OST can take over the copies on OST " + std::to_string(from) +
                "; add an OST with free space on another node" +
                (row.pool.empty() ? "" : " to pool '" + row.pool + "'");
  }
  return true;
}

// Goes round the table, a part in each step.
void Supervisor::improvePlacement(SitesByPool& cache, Instant now) {
  auto next = table_.rows().lower_bound(nextToImprove_);
  size_t searches = 0;
  for (size_t rows = 0; next != table_.rows().end() && rows < kImprovementRowsPerStep &&
                        searches < kImprovementSearchesPerStep;
       ++rows, ++next) {
    ChainRow& row = *table_.find({next->first});
    if (!row.allServe() || row.members.size() != membersOf(row.id)) continue;
    if (flawsOf(sitesWithout(row, kSingleOstChains), rulesFor(row.id)) == 0) continue;
    ++searches;
    improve(row, targetsFor(row, cache), now);
  }
  nextToImprove_ = next == table_.rows().end() ? 0 : next->first;
}

// The head of a chain never has to move: a flaw always involves another member too. Of a group,
// only the member with the most flaws is tried.
std::vector<uint32_t> Supervisor::membersToImprove(const ChainRow& row) {
  std::vector<uint32_t> osts;
  for (size_t position = row.members.size(); position-- > (row.isGroup() ? 0U : 1U);)
    if (!inMaintenance(row.members[position].ost)) osts.push_back(row.members[position].ost);
  if (!row.isGroup() || osts.empty()) return osts;
  const auto flawsWithout = [&](uint32_t ost) {
    return flawsOf(sitesWithout(row, ost), rulesFor(row.id));
  };
  return {std::ranges::min(osts, {}, flawsWithout)};
}

void Supervisor::improve(ChainRow& row, Sites targets, Instant now) {
  const auto isUp = [&](const ChainMember& member) { return stateOf(member.ost).isUp(); };
  if (!std::ranges::all_of(row.members, isUp)) return;
  const uint32_t flaws = flawsOf(sitesWithout(row, kSingleOstChains), rulesFor(row.id));
  const uint64_t bytes = estimatedBytes(row);
  const double loadMax = kImprovementLoadMax * chainsPerByte(targets);
  const auto judge = [&](const Site& site) -> std::optional<uint32_t> {
    if (row.find(site.ost) != nullptr || site.incoming >= kImprovementsPerTargetMax ||
        site.spareBytes() / (site.incoming + 1) < bytes ||
        site.chains >= loadMax * static_cast<double>(site.totalBytes))
      return std::nullopt;
    return 0;
  };
  for (const uint32_t from : membersToImprove(row)) {
    auto sites = sitesWithout(row, from);
    if (sites.empty()) continue;
    const Site* target = chooseMember(table_, sites, targets, rulesFor(row.id), judge);
    if (target == nullptr) continue;
    sites.push_back(target);
    if (flawsOf(sites, rulesFor(row.id)) >= flaws) continue;
    startMove(row, from, target->ost, now);
    return;
  }
}

MoveResult Supervisor::moveMember(ChainId id, uint32_t from, uint32_t to, Instant now) {
  ChainRow* row = table_.find(id);
  if (row == nullptr) return MoveResult::kNoChain;
  if (row->find(from) == nullptr) return MoveResult::kNoMember;
  const auto isUp = [&](const ChainMember& member) { return stateOf(member.ost).isUp(); };
  if (!row->allServe() || row->members.size() != membersOf(id) ||
      !std::ranges::all_of(row->members, isUp))
    return MoveResult::kBusy;
  SitesByPool cache;
  const Sites targets = targetsFor(*row, cache);
  const auto target = std::ranges::find(targets, to, &Site::ost);
  if (target == targets.end() || row->find(to) != nullptr) return MoveResult::kBadTarget;
  auto sites = sitesWithout(*row, from);
  const bool sharesNode = std::ranges::count(sites, (*target)->node, &Site::node) != 0;
  sites.push_back(*target);
  const PlacementRules apart = rulesFor(id);
  if ((sharesNode && !apart.shareNodes) ||
      flawsOf(sites, apart) > flawsOf(sitesWithout(*row, kSingleOstChains), apart))
    return MoveResult::kTooClose;
  if ((*target)->incoming >= kMovesPerTargetMax) return MoveResult::kBusy;
  startMove(*row, from, to, now);
  return MoveResult::kStarted;
}

void Supervisor::startMove(ChainRow& row, uint32_t from, uint32_t to, Instant now) {
  if (!(row.isGroup() ? group::beginMove(row, from, to) : beginMove(row, from, to))) return;
  ++stateOf(to).site.incoming;
  commit(row);
  settle(row, now);
}

}  // namespace trainfs::mds::chains
