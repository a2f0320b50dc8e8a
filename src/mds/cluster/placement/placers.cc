#include "mds/cluster/placement/placers.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>

#include "mds/state/model/records.h"
#include "protocol/space_reserve.h"
#include "striping/pools.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/stable_sort.h"

namespace trainfs::mds {

namespace {

// With less than this above its reserve, a writer would be refused again at once.
bool hasHeadroom(uint64_t bytes, uint64_t totalBytes) {
  return bytes > std::min(totalBytes / 100, 64 * kMiB);
}

// OSTs that fill up together are never nearly full: there would be no better choice.
bool isNearlyFull(uint64_t bytes, uint64_t totalBytes, uint64_t meanBytes) {
  return !hasHeadroom(bytes, totalBytes) || (bytes < totalBytes / 8 && bytes < meanBytes / 4);
}

bool namesOsts(const Component& component) {
  return !component.ostList.empty() || component.stripeOffset != kAnyOst;
}

uint32_t countDomains(const OstTable& osts, const Pool* pool) {
  const bool shareNodes = osts.config().valueOf(kCopiesShareNodes, 0) != 0;
  std::set<std::string> domains;
  for (const auto& [index, ost] : osts.all()) {
    if (ost.lost || osts.config().isDraining(index) || !isInPool(pool, index)) continue;
    domains.insert(shareNodes ? std::to_string(index) : nodeOf(ost.record));
    if (domains.size() == kCopiesMax) return kCopiesMax;
  }
  // A new MDT can learn of a chain before all its members have registered here.
  auto count = static_cast<uint32_t>(domains.size());
  const auto isUnknown = [&](const ChainMember& member) { return !osts.find(member.ost); };
  const auto name = nameOfPool(pool);
  for (const ChainRow& row : osts.map().chains)
    if (!row.isGroup() && row.pool == name && std::ranges::any_of(row.members, isUnknown))
      count = std::max(count, row.copies());
  return count;
}

}  // namespace

// ---- pools ----

bool isInPool(const Pool* pool, uint32_t ost) {
  return pool == nullptr || std::ranges::binary_search(pool->osts, ost);
}

std::string nameOfPool(const Pool* pool) {
  return pool == nullptr ? std::string() : pool->name;
}

std::string describePool(const Pool* pool) {
  return pool == nullptr ? "the file system" : "pool '" + pool->name + "'";
}

const Pool* usablePool(const ClusterConfig& config, const std::string& name) {
  const Pool* pool = striping::findPool(config.pools, name);
  return pool == nullptr || pool->osts.empty() ? nullptr : pool;
}

std::vector<const Pool*> spillPools(const ClusterConfig& config, const Pool* pool) {
  const auto own = std::ranges::find(config.tiers, nameOfPool(pool), &PoolTier::pool);
  if (own == config.tiers.end()) return {};
  auto others = config.tiers;
  std::erase(others, *own);
  stableSort(others, {}, [&](const PoolTier& other) {
    const int colder = static_cast<int>(other.tier) - static_cast<int>(own->tier);
    return std::pair(colder < 0, std::abs(colder));
  });
  std::vector<const Pool*> pools;
  for (const PoolTier& other : others)
    if (const Pool* found = usablePool(config, other.pool)) pools.push_back(found);
  return pools;
}

std::string describeBytes(uint64_t bytes) {
  auto value = static_cast<double>(bytes) / kKiB;
  for (const char* unit : {"KiB", "MiB", "GiB", "TiB"}) {
    if (value < kKiB) return fmt::format("{:.1f} {}", std::ceil(value * 10) / 10, unit);
    value /= kKiB;
  }
  return fmt::format("{:.1f} PiB", std::ceil(value * 10) / 10);
}

// ---- space ----

Placers::Placers(const OstTable& osts, std::function<Time()> wallClock, uint64_t firstTurn)
    : osts_(osts), wallClock_(std::move(wallClock)), turn_(firstTurn), groupTurn_(firstTurn) {}

striping::SpaceLedger::Instant Placers::now() const {
  const Time time = wallClock_();
  return striping::SpaceLedger::Instant((time.seconds * 1000) + (time.nanoseconds / 1'000'000));
}

std::vector<uint32_t> Placers::membersOf(ChainId chain) const {
  std::vector<uint32_t> members;
  if (!isReplicated(chain)) {
    members.push_back(chain.value);
  } else if (const ChainRow* row = osts_.chain(chain)) {
    for (const ChainMember& member : row->members)
      if (member.getsChanges() && !member.leaving) members.push_back(member.ost);
  }
  std::erase_if(members, [&](uint32_t ost) { return osts_.find(ost) == nullptr; });
  return members;
}

striping::Headroom Placers::headroom(uint32_t ost) {
  return ledger_.headroom(spaceOf(ost), now());
}

bool Placers::isAboveReserve(uint32_t ost) {
  const auto space = spaceOf(ost);
  return striping::isUsable(space) && hasHeadroom(headroom(ost).reported, space.totalBytes);
}

void Placers::promise(InodeId file, uint32_t ost, uint64_t bytes) {
  ledger_.promise(file, spaceOf(ost), bytes, now());
}

// The writer cannot tell which member of a replicated chain is full.
void Placers::noteFull(ChainId chain) {
  const auto members = membersOf(chain);
  if (members.empty()) return;
  const uint32_t fullest =
      std::ranges::min(members, {}, [&](uint32_t ost) { return headroom(ost).expected; });
  ledger_.noteFull(spaceOf(fullest), now());
}

void Placers::expectObjects(const Component& component, const std::vector<ChainId>& chains) {
  const auto time = now();
  const uint64_t bytesMax = (component.endBytes - component.startBytes) / chains.size();
  for (const ChainId chain : chains)
    for (const uint32_t ost : membersOf(chain)) ledger_.expectObject(spaceOf(ost), bytesMax, time);
}

// ---- caches ----

void Placers::dropStaleCaches() {
  if (std::exchange(ledgerVersion_, ledger_.version()) != ledger_.version()) placers_.clear();
  if (std::exchange(spaceVersion_, osts_.spaceVersion()) == osts_.spaceVersion()) return;
  placers_.clear();
  domains_.clear();
}

// OSTs out of reach look full.
std::vector<striping::OstSpace> Placers::spaceWithin(const Pool* pool, Reach reach) {
  auto all = osts_.space();
  for (auto& ost : all) ost.eligible = isInPool(pool, ost.index);
  if (reach == Reach::kAny) return all;
  const auto time = now();
  std::vector<std::pair<striping::OstSpace*, uint64_t>> above;  // with the expected headroom
  double sum = 0;
  for (auto& ost : all) {
    const auto room = ledger_.headroom(ost, time);
    if (striping::isUsable(ost) && !osts_.config().isDraining(ost.index) &&
        hasHeadroom(room.reported, ost.totalBytes)) {
      above.emplace_back(&ost, room.expected);
      sum += static_cast<double>(room.expected);
    } else {
      ost.availableBytes = 0;
    }
  }
  if (reach == Reach::kAboveReserve || above.empty()) return all;
  const auto mean = static_cast<uint64_t>(sum / static_cast<double>(above.size()));
  for (const auto& [ost, bytes] : above)
    ost->availableBytes =
        isNearlyFull(bytes, ost->totalBytes, mean) ? 0 : spillReserveBytes(ost->totalBytes) + bytes;
  return all;
}

// As the last resort, a replicated chain may have a draining member: MDT0 is about to replace it.
const Placers::Cached& Placers::placerFor(const Pool* pool, uint32_t copies, Reach reach) {
  dropStaleCaches();
  const auto [entry, isNew] = placers_.try_emplace({nameOfPool(pool), copies, reach});
  Cached& cached = entry->second;
  if (!isNew) return cached;
  auto space = spaceWithin(pool, reach);
  cached.anyOst = std::ranges::any_of(space, striping::isUsable);
  const auto imbalancePercent = osts_.config().valueOf(kQosThreshold, striping::kImbalancePercent);
  if (copies == 1) {
    for (auto& ost : space) ost.eligible = ost.eligible && !osts_.config().isDraining(ost.index);
    cached.single.emplace(space, imbalancePercent);
    return cached;
  }
  std::vector<striping::ReplicaOst> members;
  for (const auto& each : space) {
    const Ost& ost = *osts_.find(each.index);
    members.push_back({each, ost.record.node, ost.lost});
  }
  cached.replicated.emplace(osts_.map().chains, nameOfPool(pool), copies, std::move(members),
                            imbalancePercent);
  return cached;
}

bool Placers::anyServes(const Pool* pool) {
  return placerFor(pool, 1, Reach::kAny).single->anyServes();
}

uint32_t Placers::domainsOf(const Pool* pool) {
  dropStaleCaches();
  const auto [entry, isNew] = domains_.try_emplace(nameOfPool(pool));
  if (isNew) entry->second = countDomains(osts_, pool);
  return entry->second;
}

// ---- choices ----

Result<std::vector<ChainId>> Placers::choose(const Request& request, Reach reach) {
  const Cached& cached = placerFor(request.pool, request.copies, reach);
  if (!cached.anyOst && reach != Reach::kAny) return Errno(ENOSPC);
  if (cached.single) return cached.single->chooseChains(request.component, turn_);
  auto chosen = cached.replicated->chooseChains(request.component, turn_, request.node);
  if (chosen.errnoOrZero() != EAGAIN) return chosen;
  if (domainsOf(request.pool) < request.copies) return Errno(ENOSPC);
  osts_.wantChains(nameOfPool(request.pool), request.copies);
  return chosen;
}

// Nearly full OSTs are used only to reach a stripe count that was given as a number.
Result<std::vector<ChainId>> Placers::chooseBest(const Request& request) {
  auto roomy = choose(request, Reach::kRoomy);
  const uint32_t count = request.component.stripeCount;
  if (roomy ? count == kStripeCountAll || roomy->size() >= count : roomy.error() != Errno(ENOSPC))
    return roomy;
  auto wider = choose(request, Reach::kAboveReserve);
  if (roomy && (!wider || wider->size() <= roomy->size())) return roomy;
  return wider;
}

Result<std::vector<ChainId>> Placers::chooseAboveReserve(const Request& request) {
  auto chosen = chooseBest(request);
  ++turn_;
  return chosen;
}

Result<Placers::Choice> Placers::chooseInTiers(const Request& request) {
  auto chosen = chooseBest(request);
  if (chosen) return Choice{*std::move(chosen), request.pool};
  if (chosen.error() != Errno(ENOSPC)) return chosen.error();
  std::vector<const Pool*> pools;
  if (!namesOsts(request.component)) pools = spillPools(osts_.config(), request.pool);
  pools.insert(pools.begin(), request.pool);
  for (const bool lastResort : {false, true}) {
    for (const Pool* pool : pools) {
      if (pool != request.pool && !placerFor(pool, request.copies, Reach::kAny).anyOst) continue;
      const Request there{request.component, pool, request.copies, request.node};
      chosen = lastResort ? choose(there, Reach::kAny) : chooseBest(there);
      if (chosen) return Choice{*std::move(chosen), pool};
      if (chosen.error() != Errno(ENOSPC)) return chosen.error();
    }
  }
  return Errno(ENOSPC);
}

Result<Placers::Choice> Placers::chooseNew(const Request& request) {
  auto choice = chooseInTiers(request);
  ++turn_;
  if (choice) expectObjects(request.component, choice->chains);
  return choice;
}

}  // namespace trainfs::mds
