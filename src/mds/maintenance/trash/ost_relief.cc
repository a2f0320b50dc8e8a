#include "mds/maintenance/trash/ost_relief.h"

#include <kj/debug.h>

#include <algorithm>
#include <functional>

#include "mds/cluster/map/chain_heads.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/reaper.h"
#include "mds/maintenance/trash/short_osts.h"
#include "mds/readers/readers.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kReliefPauseMin = 5 * kj::MILLISECONDS;  // between two rounds
constexpr kj::Duration kReliefReplyMax = 2 * kj::SECONDS;       // of another MDT
// A local file system can take this long to show the blocks of removed files as free.
constexpr kj::Duration kPurgeSettlesIn = 500 * kj::MILLISECONDS;
constexpr kj::Duration kPurgeTakesMax = 60 * kj::SECONDS;
// A refused write waits this long for the user who holds most: more than an OST's lease, or the
// failover of an MDT. Then the next user loses.
constexpr kj::Duration kVictimAwaitedMax = 12 * kj::SECONDS;
// Writes fail when they have been refused for this long, and the trash on the OST has not shrunk.
constexpr kj::Duration kRefusedMax = 30 * kj::SECONDS, kRefusalGapMax = 3 * kj::SECONDS;
constexpr kj::Duration kFruitlessFor = 60 * kj::SECONDS;
constexpr size_t kReliefTurnsMax = 64, kUncountedPagesMax = 8;  // in one round
constexpr uint32_t kLeftoversUid = UINT32_MAX;
constexpr TrashAmount kLeftoversAmount{.bytes = uint64_t{1} << 52, .objects = uint64_t{1} << 52};

}  // namespace

OstRelief::OstRelief(const PolicyParts& parts, TrashFigures& figures, TrashPurger& purger,
                     TrashSpacePeers peers)
    : parts_(parts),
      figures_(figures),
      purger_(purger),
      peers_(std::move(peers)),
      mdt_(mdtIndex(*parts.store.snapshot())) {}

// ---- chains ----

bool OstRelief::canDestroyOn(uint32_t chain) const {
  return canDestroySome(parts_.osts, {chain}) && !failedChains_.contains(chain);
}

void OstRelief::addPurgeableChains(OstPurge& purge) const {
  const auto add = [&](uint32_t chain) {
    auto members = writtenMembersOf(parts_.osts, chain);
    const auto isShort = [&](uint32_t ost) { return purge.needs.contains(ost); };
    if (std::ranges::any_of(members, isShort) && canDestroyOn(chain))
      purge.chains.emplace(chain, std::move(members));
  };
  for (const auto& [ost, need] : purge.needs) add(ost);
  for (const ChainRow& row : parts_.osts.map().chains) add(row.id.value);
}

// A new leader of an MDT other than 0 may serve before MDT0 sends it the chain table, which arrives
// whole. A file system with single copies alone has no table.
bool OstRelief::knowsChains() const {
  if (mdt_ == 0 || !parts_.osts.map().chains.empty()) return true;
  const auto census = figures_.census();
  const auto needsRow = [](const auto& each) { return isReplicated({each.first}); };
  return figures_.hasCounted() && std::ranges::none_of(census->chains, needsRow);
}

// ---- shares ----

// The MDTs learn at different times that an OST is back. So what a user holds there must not depend
// on its state, or the MDT that learns it first would see only its own users.
std::vector<TrashShare> OstRelief::ownShares(const Osts& osts) const {
  const auto census = figures_.census();
  std::map<uint32_t, std::map<uint32_t, TrashShare>> byOst;  // and by uid
  for (const auto& [id, chain] : census->chains) {
    for (const uint32_t ost : holdingMembersOf(parts_.osts, id)) {
      if (!osts.contains(ost)) continue;
      const bool isPurgeable =
          canDestroyOn(id) && std::ranges::count(writtenMembersOf(parts_.osts, id), ost) != 0;
      for (const auto& [uid, amount] : chain.users) {
        byOst[ost][uid].held += amount;
        if (isPurgeable) byOst[ost][uid].purgeable += amount;
      }
    }
  }
  std::vector<TrashShare> all;
  for (auto& [ost, users] : byOst) {
    const auto pressure = pressures_.find(ost);
    std::vector<TrashShare> here;
    for (auto& [uid, share] : users) {
      share.ost = ost;
      share.uid = uid;
      share.oldestNs = census->users.at(uid).oldestNs;
      if (pressure != pressures_.end() && pressure->second.searches.contains(uid)) {
        const Search& search = pressure->second.searches.at(uid);
        if (search.last) share.oldestNs = std::max(share.oldestNs, search.last->timeNs);
        if (search.fruitlessBytes == share.held.bytes &&
            parts_.timer.now() - search.fruitlessAt < kFruitlessFor)
          share.purgeable = {};
      }
      here.push_back(share);
    }
    std::ranges::sort(here, std::greater{},
                      [](const TrashShare& each) { return std::pair(each.held.bytes, each.uid); });
    here.resize(std::min(here.size(), kTrashSharesPerOstMax - 1));
    all.insert(all.end(), here.begin(), here.end());
  }
  return all;
}

// Purged objects that an OST still has must go before any user's files. They count as a user who
// holds more than all others, and cannot be purged.
std::vector<TrashShare> OstRelief::sharesAndLeftovers(const Osts& osts) const {
  auto all = ownShares(osts);
  const Osts outdated = findOutdatedOsts(parts_.osts);
  const bool hasGarbage = parts_.store.snapshot()->hasAny(kGarbagePrefix);
  for (const uint32_t ost : osts) {
    const Ost* known = parts_.osts.find(ost);
    if (outdated.contains(ost) || (hasGarbage && known != nullptr && !known->isWritable()))
      all.push_back({.ost = ost, .uid = kLeftoversUid, .held = kLeftoversAmount, .purgeable = {}});
  }
  return all;
}

// A purge during the count must show as settling, even if it has settled by the end.
kj::Promise<TrashShares> OstRelief::shares(std::vector<uint32_t> osts) {
  TrashShares result;
  if (!figures_.isActive()) co_return result;
  co_await destroyGarbage();
  const auto began = parts_.timer.now();
  co_await figures_.recount();
  KJ_REQUIRE(knowsChains(), "this leader does not have the chain table yet");
  const Osts wanted(osts.begin(), osts.end());
  result.shares = sharesAndLeftovers(wanted);
  for (const uint32_t ost : wanted)
    if (pressures_.contains(ost) && pressures_[ost].settlesAt > began)
      result.settling.push_back(ost);
  co_return result;
}

// An MDT that is slow or down delays only the first round.
kj::Promise<void> OstRelief::askOthers(const Osts& osts) {
  std::vector<uint16_t> asked;
  for (const auto& [mdt, known] : parts_.mdts.others()) {
    if (others_[mdt].askedAt) continue;
    others_[mdt].askedAt = parts_.timer.now();
    asked.push_back(mdt);
    parts_.tasks.add(ask(mdt, {osts.begin(), osts.end()}));
  }
  const auto deadline = parts_.timer.now() + kReliefReplyMax;
  for (const uint16_t mdt : asked)
    while (others_[mdt].askedAt && parts_.timer.now() < deadline)
      co_await answered_.wait().exclusiveJoin(parts_.timer.atTime(deadline));
}

kj::Promise<void> OstRelief::ask(uint16_t mdt, std::vector<uint32_t> osts) {
  Other& other = others_[mdt];
  const uint64_t round = roundsBegun_;
  try {
    other.shares = co_await peers_(mdt).trashShares(std::move(osts));
    other.round = round;
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot get the users of the trash of MDT{:04x}: {}", mdt, words(exception));
  }
  other.askedAt.reset();
  answered_.notify();
}

kj::Promise<void> OstRelief::destroyGarbage() {
  std::set<uint32_t> failed;
  if (parts_.store.snapshot()->hasAny(kGarbagePrefix)) failed = co_await parts_.reaper.hurry();
  failedChains_ = std::move(failed);
}

// ---- rounds ----

kj::Promise<std::vector<uint32_t>> OstRelief::freeSpace(std::vector<uint32_t> chains) {
  if (!figures_.isActive()) co_return std::vector<uint32_t>();
  std::erase_if(chains, [&](uint32_t chain) {
    return isReplicated({chain}) ? parts_.osts.chain({chain}) == nullptr && knowsChains()
                                 : parts_.osts.find(chain) == nullptr;
  });
  refusedChains_.insert(chains.begin(), chains.end());
  refused_.notify();
  for (const uint64_t round = roundsBegun_ + 1; roundsEnded_ < round && !chains.empty();)
    co_await roundEnded_.wait();
  std::erase_if(chains, [&](uint32_t chain) { return !refusals_[chain].retries; });
  co_return chains;
}

kj::Promise<void> OstRelief::run() {
  for (bool goesOn = false;;) {
    if (!goesOn && refusedChains_.empty())
      co_await figures_.counted().exclusiveJoin(refused_.wait());
    ++roundsBegun_;
    Round round{.began = parts_.timer.now(), .refusedChains = std::exchange(refusedChains_, {})};
    co_await runRound(round);
    answer(round);
    roundsEnded_ = roundsBegun_;
    roundEnded_.notify();
    goesOn = !round.freed.empty();
    if (goesOn || !round.refusedChains.empty())
      co_await parts_.timer.afterDelay(std::max(kReliefPauseMin, figures_.cost()));
  }
}

// The free space is measured last, so it includes whatever the shares no longer have.
kj::Promise<void> OstRelief::runRound(Round& round) {
  const Osts candidates = findOstsToRelieve(parts_.osts, round.refusedChains);
  std::erase_if(pressures_, [&](const auto& each) {
    return parts_.osts.find(each.first)->trash.bytes == 0 && !candidates.contains(each.first) &&
           each.second.settlesAt <= parts_.timer.now();
  });
  for (auto& [ost, pressure] : pressures_)
    if (needOfOst(parts_.osts.find(ost)->reported, /*isRefusing=*/true).amount == 0)
      pressure.blockedSince.reset();
  if (candidates.empty()) co_return;
  co_await destroyGarbage();
  co_await figures_.recount();
  co_await askOthers(candidates);
  const Osts measured = co_await measureOsts(parts_.osts, parts_.timer, candidates);
  findShortOsts(round, measured);
  co_await purgeInTurns(round);
  co_await purgeUncounted(round);
  if (!round.freed.empty()) co_await settle(round);
}

void OstRelief::findShortOsts(Round& round, const Osts& measured) {
  for (const uint32_t chain : round.refusedChains)
    if (const auto ost = fullestMemberOf(parts_.osts, chain)) round.refusing.insert(*ost);
  for (const uint32_t ost : measured) {
    const Space& space = parts_.osts.find(ost)->reported;
    const OstNeed need = needOfOst(space, round.refusing.contains(ost));
    if (need.amount != 0 && pressures_[ost].settlesAt <= parts_.timer.now())
      round.osts[ost] = {.need = need, .reported = space};
  }
  const auto add = [&](uint16_t mdt, const std::vector<TrashShare>& shares) {
    for (const TrashShare& share : shares) {
      const auto found = round.osts.find(share.ost);
      if (found == round.osts.end()) continue;
      auto& [need, holdings, reported] = found->second;
      holdings.push_back(
          {mdt, share.uid, need.partOf(share.held), need.partOf(share.purgeable), share.oldestNs});
    }
  };
  add(mdt_, sharesAndLeftovers(measured));
  // Only the reply of MDT0 tells a new leader which other MDTs there are.
  round.lacksMdt = !knowsChains() || (mdt_ != 0 && parts_.mdts.levelOfMdt0() == 0);
  for (const auto& [mdt, known] : parts_.mdts.others()) {
    const Other& other = others_[mdt];
    round.lacksMdt |= other.round != roundsBegun_;
    if (other.round != roundsBegun_) continue;
    add(mdt, other.shares.shares);
    for (const uint32_t ost : other.shares.settling) round.osts.erase(ost);
  }
}

// The MDT that has a refused write's victim takes too long, or cannot purge.
bool OstRelief::isOverdue(const Round& round, uint32_t ost) {
  const auto& since = pressures_[ost].blockedSince;
  return round.refusing.contains(ost) && since && parts_.timer.now() - *since >= kVictimAwaitedMax;
}

std::optional<TrashVictim> OstRelief::chooseVictim(const Round& round, uint32_t ost) {
  const auto& [need, holdings, reported] = round.osts.at(ost);
  auto& blockedSince = pressures_[ost].blockedSince;
  if (!round.lacksMdt) {
    const auto victim = chooseTrashVictim(holdings, need.amount, /*skipsBlocked=*/false);
    if (victim || holdings.empty()) {
      blockedSince.reset();
      return victim;
    }
  }
  if (!blockedSince) blockedSince = parts_.timer.now();
  if (!isOverdue(round, ost)) return std::nullopt;
  return chooseTrashVictim(holdings, need.amount, /*skipsBlocked=*/true);
}

// One search serves all OSTs on which the same user loses.
kj::Promise<void> OstRelief::purgeInTurns(Round& round) {
  for (size_t turn = 0; turn < kReliefTurnsMax; ++turn) {
    OstPurge purge;
    for (const auto& [ost, state] : round.osts) {
      const auto victim = state.need.amount == 0 ? std::nullopt : chooseVictim(round, ost);
      if (!victim || victim->mdt != mdt_ || victim->uid != purge.uid.value_or(victim->uid))
        continue;
      purge.uid = victim->uid;
      purge.needs[ost] = {victim->amount, state.need.countsObjects};
    }
    if (!purge.uid) co_return;
    addPurgeableChains(purge);
    co_await purgeUser(round, std::move(purge));
  }
}

kj::Promise<void> OstRelief::purgeUser(Round& round, OstPurge purge) {
  const uint32_t uid = *purge.uid;
  std::set<std::string> starts;
  for (const auto& [ost, need] : purge.needs) {
    const auto& last = pressures_[ost].searches[uid].last;
    starts.insert(last ? removalAgeKey(uid, *last) : std::string());
  }
  Osts served;
  for (std::string from = *starts.begin(); !purge.needs.empty();) {
    const auto page = co_await parts_.readers.scan(
        [purge, from](const View& view) { return planOstPurge(view, purge, from); });
    if (!co_await commit(round, purge, page)) break;
    for (const auto& [chain, amount] : page.chains) purge.deduct(chain, amount);
    for (const auto& [ost, last] : page.last) {
      pressures_[ost].searches[uid] = {.last = last};
      served.insert(ost);
    }
    from = page.next;
    if (from.empty()) break;
  }
  // The next search begins with the oldest entry: one that was open or shared may count by now.
  for (const auto& [ost, need] : purge.needs) {
    Search& search = pressures_[ost].searches[uid] = {};
    for (TrashHolding& holding : round.osts.at(ost).holdings)
      if (holding.mdt == mdt_ && holding.uid == uid) holding.purgeable = 0;
    if (!starts.begin()->empty() || served.contains(ost)) continue;
    search.fruitlessAt = parts_.timer.now();
    for (const TrashShare& share : ownShares({ost}))
      if (share.uid == uid) search.fruitlessBytes = share.held.bytes;
  }
}

// The last resort for a refused write: files whose objects are larger than their records say.
kj::Promise<void> OstRelief::purgeUncounted(Round& round) {
  OstPurge purge;
  for (const auto& [ost, state] : round.osts) {
    if (!round.refusing.contains(ost) || round.freed.contains(ost)) continue;
    if ((state.holdings.empty() && !round.lacksMdt) ||
        (isOverdue(round, ost) && !chooseVictim(round, ost)))
      purge.needs[ost] = state.need;
  }
  if (purge.needs.empty() || !figures_.census()->hasRecords) co_return;
  addPurgeableChains(purge);
  for (size_t pages = 0; pages < kUncountedPagesMax; ++pages) {
    const auto page =
        co_await parts_.readers.scan([purge, from = uncountedFrom_](const View& view) {
          return planOstPurge(view, purge, from);
        });
    uncountedFrom_ = page.next;
    if (!co_await commit(round, purge, page) || page.next.empty()) co_return;
  }
}

// A file also frees space on OSTs that it was not chosen for.
kj::Promise<bool> OstRelief::commit(Round& round, const OstPurge& purge, const PurgePage& page) {
  if (page.actions.empty()) co_return true;
  std::map<uint32_t, TrashAmount> freed;
  for (const auto& [chain, amount] : page.chains)
    if (canDestroyOn(chain))
      for (const uint32_t ost : writtenMembersOf(parts_.osts, chain)) freed[ost] += amount;
  for (const auto& [ost, amount] : freed) {
    const auto found = round.osts.find(ost);
    if (found == round.osts.end()) continue;
    auto& [need, holdings, reported] = found->second;
    const uint64_t part = need.partOf(amount);
    need.amount -= std::min(need.amount, part);
    for (TrashHolding& holding : holdings) {
      if (holding.mdt != mdt_ || holding.uid != purge.uid) continue;
      holding.amount -= std::min(holding.amount, part);
      holding.purgeable -= std::min(holding.purgeable, part);
      holding.oldestNs = page.actions.back().removed.timeNs;
    }
    pressures_[ost].settlesAt = parts_.timer.now() + kPurgeTakesMax;
  }
  const auto name = ostName(parts_.osts.map().fsname, page.last.begin()->first);
  const bool isDone = co_await purger_.purgeEarly(page, name + " is short of space");
  for (const auto& [ost, amount] : freed)
    if (isDone && round.osts.contains(ost)) round.freed[ost] += amount;
  co_return isDone;
}

kj::Promise<void> OstRelief::settle(const Round& round) {
  Osts osts;
  for (const auto& [ost, amount] : round.freed) osts.insert(ost);
  co_await destroyGarbage();
  co_await figures_.recount();
  co_await measureOsts(parts_.osts, parts_.timer, std::move(osts));
  for (const auto& [ost, amount] : round.freed) {
    const Space& space = parts_.osts.find(ost)->reported;
    const auto& [need, holdings, before] = round.osts.at(ost);
    const bool isShown = need.countsObjects
                             ? space.freeFiles > before.freeFiles + (amount.objects / 2)
                             : space.availableBytes > before.availableBytes + (amount.bytes / 2);
    pressures_[ost].settlesAt = parts_.timer.now() + (isShown ? 0 * kj::SECONDS : kPurgeSettlesIn);
    pressures_[ost].shrankAt = parts_.timer.now();
  }
}

void OstRelief::answer(const Round& round) {
  if (round.refusedChains.empty()) return;
  const auto now = parts_.timer.now();
  Osts holding;
  for (const TrashShare& share : ownShares(round.refusing)) holding.insert(share.ost);
  for (const uint32_t chain : round.refusedChains) {
    Refusals& refusals = refusals_[chain];
    if (round.began - refusals.answeredAt > kRefusalGapMax) refusals.since = round.began;
    refusals.answeredAt = now;
    const auto ost = fullestMemberOf(parts_.osts, chain);
    refusals.retries = now - refusals.since < kRefusedMax;
    if (!ost || !round.refusing.contains(*ost)) continue;  // the chain is changing
    Pressure& pressure = pressures_[*ost];
    const uint64_t keptBytes = parts_.osts.find(*ost)->trash.bytes;
    // If the OST has space and refuses writes anyway, steady expiry must not hold them for ever.
    if (keptBytes < std::exchange(pressure.keptBytes, keptBytes) &&
        needOfOst(parts_.osts.find(*ost)->reported, /*isRefusing=*/true).amount != 0)
      pressure.shrankAt = now;
    const bool mayFree =
        holding.contains(*ost) || round.freed.contains(*ost) || pressure.settlesAt > now;
    if (!mayFree) refusals.since = now;
    refusals.retries = mayFree && now - std::max(refusals.since, pressure.shrankAt) < kRefusedMax;
  }
}

}  // namespace trainfs::mds
