#include "mds/cluster/chains/supervisor.h"

#include <algorithm>

#include "mds/cluster/chains/adoption.h"
#include "mds/cluster/chains/group_transitions.h"

namespace trainfs::mds::chains {

namespace {

constexpr Duration kPlanningPause = std::chrono::milliseconds(500);
constexpr Duration kComplaintMemory = std::chrono::minutes(1);
constexpr Duration kGroupCheckPause = std::chrono::seconds(1);

bool registerMember(ChainRow& row, const Presence& presence) {
  return row.isGroup() ? group::registered(row, presence) : registered(row, presence);
}

}  // namespace

Supervisor::Supervisor(ChainTable table, Duration term, std::function<uint64_t()> random,
                       Instant now)
    : table_(std::move(table)), term_(term), random_(std::move(random)), start_(now) {
  for (const auto& [id, row] : table_.rows()) {
    kinds_.emplace(row.pool, kindOf(row.id));
    unsettled_.insert(id);
  }
}

// ---- inputs ----

void Supervisor::setConfig(ClusterConfig config) {
  config_ = std::move(config);
  mayLackChains_ = true;
  nextPlanning_ = {};
}

void Supervisor::want(const std::string& pool, uint32_t kind) {
  if (kinds_.emplace(pool, kind).second) mayLackChains_ = true;
}

void Supervisor::locate(uint32_t ost, const std::string& node, const std::string& rack) {
  const auto numberOf = [&](const std::string& name) {
    return placeNumbers_.try_emplace(name, placeNumbers_.size()).first->second;
  };
  Site& site = stateOf(ost).site;
  site.node = numberOf(node);
  site.rack = numberOf(rack);
}

void Supervisor::observe(uint32_t ost, const OstFacts& facts, Instant now) {
  OstState& state = stateOf(ost);
  state.site.totalBytes = facts.totalBytes;
  state.site.availableBytes = facts.availableBytes;
  const bool wasHealthy = state.isHealthy();
  const bool diskChanged = std::exchange(state.diskFailed, facts.diskFailed) != facts.diskFailed;
  if (!facts.registered) state.registered = false;
  if (state.isHealthy() != wasHealthy) state.since = now;
  mayLackChains_ |= diskChanged;
  const bool leaseOver = !facts.registered && now >= std::max(facts.leaseUntil, start_ + term_);
  if (leaseOver == state.leaseOver && facts.lost == state.lost && !diskChanged) return;
  state.leaseOver = leaseOver;
  state.lost = facts.lost;
  const auto& ids = table_.chainsOf(ost);
  unsettled_.insert(ids.begin(), ids.end());
  if (state.lost) nextPlanning_ = {};
}

void Supervisor::step(Instant now, bool settling) {
  for (auto next = unsettled_.begin(); next != unsettled_.end();)
    settle(*table_.find({*next++}), now);
  if (settling) {
    heldBack_.clear();
    return;
  }
  if (now >= nextPlanning_) {
    nextPlanning_ = now + kPlanningPause;
    planMoves(now);
  }
  // Whether a parity group takes new objects also depends on space and on member moves.
  const bool checksGroups = now >= nextGroupCheck_;
  if (checksGroups) nextGroupCheck_ = now + kGroupCheckPause;
  if (mayLackChains_) {
    createChains();
  } else if (checksGroups) {
    size_t budget = 0;
    for (const Kind& kind : kinds_)
      if (isParityGroup(firstOfKind(kind.second)) && !createGroupsOf(kind, budget))
        mayLackChains_ = true;
  }
}

// ---- events ----

void Supervisor::registered(const Presence& presence, Instant now) {
  OstState& state = stateOf(presence.ost);
  const bool restarted = state.presence.incarnation != presence.incarnation;
  state = {.site = state.site,
           .presence = presence,
           .registered = true,
           .diskFailed = state.diskFailed,
           .since = state.diskFailed ? state.since : now};
  mayLackChains_ = true;
  for (const uint32_t id : std::set(table_.chainsOf(presence.ost))) {
    ChainRow& row = *table_.find({id});
    if (restarted) notes_[id].resignations.erase(presence.ost);
    if (registerMember(row, presence)) commit(row);
    settle(row, now);
  }
}

void Supervisor::resignedAll(uint32_t ost, Instant now) {
  OstState& state = stateOf(ost);
  if (state.isHealthy()) state.since = now;
  state.resignedAll = true;
  settleChainsOf(ost, now);
}

bool Supervisor::wipe(uint32_t ost, Instant now) {
  if (table_.chainsOf(ost).empty()) return true;
  if (!stateOf(ost).hasStopped()) return false;
  for (const uint32_t id : std::set(table_.chainsOf(ost))) {
    ChainRow& row = *table_.find({id});
    if (row.isGroup() && isSuspended(row)) notes_[id].wipedOsts.insert(ost);
    if (row.isGroup() ? group::wiped(row, ost) : wiped(row, ost)) commit(row);
  }
  settleChainsOf(ost, now);
  return true;
}

void Supervisor::report(uint32_t sender, const ChainReport& report, Instant now) {
  ChainRow* row = table_.find(report.chain);
  if (row == nullptr || row->epoch != report.epoch) return;
  if (const auto* member = row->find(sender); member == nullptr || !member->getsChanges()) return;
  if (row->isGroup()) {
    if (!group::reported(*row, sender, report)) return;
    if (report.kind == ChainReport::Kind::kResigned) noteResignation(*row, sender, now);
    commit(*row);
  } else if (report.kind == ChainReport::Kind::kInterrupted) {
    notes_[row->id.value].interruptedEpoch = row->epoch;
  } else if (report.kind == ChainReport::Kind::kUnreachable) {
    if (complain(*row, sender, report.suspect, now)) commit(*row);
  } else if (reported(*row, sender, report)) {
    if (report.kind == ChainReport::Kind::kResigned) noteResignation(*row, sender, now);
    commit(*row);
  }
  settle(*row, now);
}

ForceResult Supervisor::force(ChainId id, uint32_t ost, Instant now) {
  ChainRow* row = table_.find(id);
  if (row == nullptr) return ForceResult::kNoChain;
  if (row->isGroup()) return ForceResult::kIsGroup;
  if (row->find(ost) == nullptr) return ForceResult::kNoMember;
  if (row->head() != nullptr) return ForceResult::kHasHead;
  if (!stateOf(ost).isUp()) return ForceResult::kDown;
  chains::force(*row, stateOf(ost).presence, newVerifier());
  commit(*row);
  settle(*row, now);
  return ForceResult::kDone;
}

void Supervisor::adopt(ChainRow adopted, Instant now) {
  ChainRow& row = table_.add(std::move(adopted));
  kinds_.emplace(row.pool, kindOf(row.id));
  // An older copy of a disk can remember the latest row, because a group's epoch seldom changes.
  for (const uint32_t ost : std::exchange(notes_[row.id.value].wipedOsts, {}))
    group::wiped(row, ost);
  for (const auto& member : row.members)
    if (const OstState& state = stateOf(member.ost); state.isUp())
      registerMember(row, state.presence);
  commit(row);
  settle(row, now);
}

std::optional<Instant> Supervisor::downSince(uint32_t ost) const {
  const auto found = osts_.find(ost);
  if (found == osts_.end()) return start_;
  if (found->second.isHealthy()) return std::nullopt;
  return found->second.since;
}

// ---- one chain ----

Supervisor::OstState& Supervisor::stateOf(uint32_t ost) {
  const auto [at, isNew] = osts_.try_emplace(ost);
  if (isNew) {
    at->second.site = {.ost = ost, .chains = static_cast<uint32_t>(table_.chainsOf(ost).size())};
    at->second.since = start_;
  }
  return at->second;
}

uint64_t Supervisor::newVerifier() {
  return std::max<uint64_t>(random_(), 1);
}

void Supervisor::commit(const ChainRow& row) {
  table_.changed(row);
  const auto recount = [&](uint32_t ost) {
    stateOf(ost).site.chains = static_cast<uint32_t>(table_.chainsOf(ost).size());
  };
  for (const auto& member : row.members) recount(member.ost);
  for (const uint32_t ost : row.former) recount(ost);
}

void Supervisor::settleChainsOf(uint32_t ost, Instant now) {
  for (const uint32_t id : std::set(table_.chainsOf(ost))) settle(*table_.find({id}), now);
}

// Makes every transition that is due.
void Supervisor::settle(ChainRow& row, Instant now) {
  if (row.isGroup()) {
    settleGroup(row, now);
    return;
  }
  ChainNotes& notes = notes_[row.id.value];
  bool changed = dropStopped(row, notes);
  changed |= findHead(row, notes, now);
  changed |= dropFailedDisks(row);
  // A copy on a failed disk must not count as the successor of another one.
  const bool usesFailedDisk = std::ranges::any_of(row.members, [&](const ChainMember& member) {
    return member.serves() && stateOf(member.ost).diskFailed;
  });
  while (!usesFailedDisk && finishMoves(row)) changed = true;
  changed |= admitMembers(row, notes, now);
  changed |= interrupt(row, notes, now);
  if (changed) commit(row);

  const auto hasLeft = [&](const auto& entry) { return row.find(entry.first) == nullptr; };
  std::erase_if(notes.resignations, hasLeft);
  std::erase_if(notes.complaints, hasLeft);
  // Once a member learns that the others have left, it may return changes that they lack.
  const auto canLearn = [&](const ChainMember& member) {
    return member.serves() && stateOf(member.ost).registered;
  };
  if (std::ranges::any_of(row.members, canLearn)) notes.departures.clear();
  if (row.allServe() && notes.interruptedEpoch != row.epoch)
    unsettled_.erase(row.id.value);
  else
    unsettled_.insert(row.id.value);
}

// Lost members go first, so that a member with data becomes the last.
bool Supervisor::dropStopped(ChainRow& row, ChainNotes& notes) {
  bool changed = false;
  for (const auto& member : row.members) {
    const OstState& state = stateOf(member.ost);
    if (state.lost && state.hasStopped()) changed |= wiped(row, member.ost);
  }
  for (const auto& member : row.members) {
    const OstState& state = stateOf(member.ost);
    if (!state.hasStopped()) continue;
    if (member.serves() && !member.mustResign && !state.diskFailed)
      notes.departures[member.ost] = {member.ostVerifier, row.verifier};
    changed |= stopped(row, member.ost);
  }
  return changed;
}

bool Supervisor::hasHealthyCopy(const ChainRow& row) {
  return std::ranges::any_of(row.members, [&](const ChainMember& member) {
    return member.complete && !member.mustResign && stateOf(member.ost).isHealthy();
  });
}

// An OST with a failed disk stays registered only while it can be read. It goes on serving the
// chains that have nothing better.
bool Supervisor::dropFailedDisks(ChainRow& row) {
  bool changed = false;
  for (auto& member : row.members) {
    if (!stateOf(member.ost).diskFailed) continue;
    if (!member.serves())
      changed |= stopped(row, member.ost);
    else if (hasHealthyCopy(row))
      changed |= !std::exchange(member.mustResign, true);
  }
  return changed;
}

// The wait for the last member starts when another one could take its place. After a power cut of
// the whole site, that is much later than the start of the MDS.
bool Supervisor::findHead(ChainRow& row, ChainNotes& notes, Instant now) {
  if (row.head() != nullptr) {
    notes.headlessSince.reset();
    return false;
  }
  if (!notes.headlessSince) notes.headlessSince = now;
  for (const auto wanted : {MemberState::kLast, MemberState::kOffline}) {
    for (const auto& member : row.members) {
      const OstState& state = stateOf(member.ost);
      if (member.state != wanted || !state.isUp()) continue;
      if (state.diskFailed && hasHealthyCopy(row)) continue;
      // A chain without a head cannot afford more than the shortest back-off.
      const auto resigned = notes.resignations.find(member.ost);
      if (resigned != notes.resignations.end() &&
          now < resigned->second.times.back() + kBackOffFirst)
        continue;
      const bool awaitedLast = now >= std::max(*notes.headlessSince, state.since) + term_;
      // Nothing has happened in the chain since such a member left, so it is as good as the last.
      const auto departure = notes.departures.find(member.ost);
      const bool hasAllWrites =
          departure != notes.departures.end() &&
          departure->second == Departure{state.presence.ostVerifier, row.verifier};
      if (!revive(row, state.presence, awaitedLast, hasAllWrites ? row.verifier : newVerifier()))
        continue;
      notes.headlessSince.reset();
      return true;
    }
  }
  return false;
}

// A leaving member waits while others catch up: each of its failures would restart their resync.
// But a head that serves alone may need a complete one to vote on its unproven blocks.
bool Supervisor::admitMembers(ChainRow& row, const ChainNotes& notes, Instant now) {
  if (row.head() == nullptr || !stateOf(row.head()->ost).isUp()) return false;
  // A resync could cost the member that is about to take over its completeness.
  if (stateOf(row.head()->ost).diskFailed && hasHealthyCopy(row)) return false;
  const auto catchesUp = [](const ChainMember& member) {
    return member.state == MemberState::kSyncing && !member.leaving;
  };
  bool changed = false;
  for (const bool leaving : {false, true}) {
    const bool waits = leaving && std::ranges::any_of(row.members, catchesUp);
    for (const auto& member : row.members) {
      if (member.leaving != leaving || member.getsChanges()) continue;
      if (waits && !(member.complete && row.serving() == 1)) continue;
      const auto resigned = notes.resignations.find(member.ost);
      if (resigned != notes.resignations.end() &&
          now < resigned->second.times.back() + resigned->second.backOff)
        continue;
      if (const OstState& state = stateOf(member.ost); state.isHealthy())
        changed |= admit(row, state.presence);
    }
  }
  return changed;
}

// While a member is not registered, a new epoch would only be interrupted again. The end of its
// lease ends the epoch.
bool Supervisor::interrupt(ChainRow& row, ChainNotes& notes, Instant now) {
  if (notes.interruptedEpoch != row.epoch || now < notes.nextInterruption) return false;
  const auto path = row.path();
  if (path.empty() || !std::ranges::all_of(path, [&](uint32_t ost) { return stateOf(ost).isUp(); }))
    return false;
  notes.nextInterruption = now + kInterruptionPause;
  return reported(row, path.front(),
                  {.chain = row.id, .epoch = row.epoch, .kind = ChainReport::Kind::kInterrupted});
}

// One member resigns at a time. Otherwise two that cannot reach each other would both do so.
bool Supervisor::complain(ChainRow& row, uint32_t sender, uint32_t suspect, Instant now) {
  const auto* accused = row.find(suspect);
  // The last serving member does not resign, even if it was asked to.
  const bool isResigning =
      row.serving() > 1 && std::ranges::any_of(row.members, &ChainMember::mustResign);
  if (accused == nullptr || suspect == sender || !accused->getsChanges() ||
      !stateOf(suspect).isUp() || isResigning)
    return false;
  auto& complaints = notes_[row.id.value].complaints;
  const auto earlier = complaints.find(sender);
  const bool accusedAnother = earlier != complaints.end() && earlier->second.suspect != suspect &&
                              now < earlier->second.at + kComplaintMemory;
  const bool stopsWrites = accused->serves() && row.serving() < row.copies();
  const uint32_t culprit = accusedAnother && stopsWrites ? sender : suspect;
  if (!askToResign(row, culprit)) return false;
  if (culprit == suspect) complaints[sender] = {.suspect = suspect, .at = now};
  // A serving member is counted when it reports that it has resigned.
  if (!row.find(culprit)->getsChanges()) noteResignation(row, culprit, now);
  return true;
}

void Supervisor::noteResignation(const ChainRow& row, uint32_t ost, Instant now) {
  auto& [times, backOff] = notes_[row.id.value].resignations[ost];
  if (!times.empty() && now >= times.back() + kResignationMemory) times.clear();
  backOff = times.empty() ? kBackOffFirst : std::min(2 * backOff, kBackOffMax);
  if (times.size() == kResignationsForMove) times.erase(times.begin());
  times.push_back(now);
}

}  // namespace trainfs::mds::chains
