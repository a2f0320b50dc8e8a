// Places a component whose data must fit: the target of a file move, or the continuation of a file
// whose OST is full.
#include <algorithm>
#include <cerrno>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "mds/cluster/placement/placers.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/stable_sort.h"

namespace trainfs::mds {
namespace {

using Chains = std::vector<ChainId>;

// Ordinary choices that are tried before all chains are searched.
constexpr int kQuickAttempts = 4;

Placement refusedPlacement(int error, std::string message) {
  return {.error = error, .message = std::move(message)};
}

class SizedPlacement {
 public:
  SizedPlacement(Placers& placers, const Component& component, uint32_t copies,
                 const PlacementWish& wish)
      : placers_(placers),
        osts_(placers.osts()),
        component_(component),
        copies_(copies),
        wish_(wish),
        pool_(usablePool(osts_.config(), component.pool)) {
    for (const ChainId chain : wish.avoid)
      for (const uint32_t ost : placers_.membersOf(chain)) suspects_.insert(ost);
  }

  Placement run() {
    Placement placed = choose();
    if (placed.error != 0 || wish_.dryRun) return placed;
    if (wish_.sizeBytes == 0) {
      placers_.expectObjects(component_, placed.chains);
    } else {
      for (const auto& [ost, bytes] : bytesByOst(placed.chains))
        placers_.promise(wish_.file, ost, bytes);
    }
    return placed;
  }

 private:
  struct Candidate {
    ChainId chain;
    std::vector<uint32_t> members;
    bool suspect = false;  // it shares an OST with a chain to avoid
    bool degraded = false;
    uint64_t expectedBytes = UINT64_MAX;  // the headroom of its fullest member
  };

  std::string nameOf(uint32_t ost) const { return ostName(osts_.map().fsname, ost); }
  bool wantsPlace() const { return !wish_.node.empty() || !wish_.rack.empty(); }
  std::string describePlace() const {
    if (!wish_.node.empty()) return "on node '" + wish_.node + "'";
    return "in rack '" + wish_.rack + "'";
  }
  bool isAtPlace(uint32_t ost) const {
    const OstRecord& record = osts_.find(ost)->record;
    return (wish_.node.empty() || record.node == wish_.node || record.host == wish_.node) &&
           (wish_.rack.empty() || record.rack == wish_.rack);
  }
  bool takesObjects(uint32_t ost) const {
    const Ost* known = osts_.find(ost);
    return known != nullptr && known->isWritable() && !osts_.config().isDraining(ost);
  }

  // ---- space ----

  uint64_t bytesOfStripe(size_t stripe, size_t count) const {
    const uint64_t unit = component_.stripeBytes;
    const uint64_t rest = wish_.sizeBytes % (unit * count);
    return (wish_.sizeBytes / (unit * count) * unit) +
           std::min(unit, rest - std::min(rest, stripe * unit));
  }

  std::map<uint32_t, uint64_t> bytesByOst(const Chains& chains) const {
    std::map<uint32_t, uint64_t> bytes;
    for (size_t i = 0; i < chains.size(); ++i)
      for (const uint32_t ost : placers_.membersOf(chains[i]))
        bytes[ost] += bytesOfStripe(i, chains.size());
    return bytes;
  }

  uint64_t missingBytes(const Chains& chains) {
    uint64_t missing = 0;
    for (const auto& [ost, bytes] : bytesByOst(chains))
      missing += bytes - std::min(bytes, placers_.headroom(ost).unpromised);
    return missing;
  }

  Placement lacksSpace(uint64_t missing, const std::string& where) const {
    return refusedPlacement(
        ENOSPC, fmt::format("not enough space {}: {} needed, {} missing", where,
                            describeBytes(wish_.sizeBytes * copies_), describeBytes(missing)));
  }

  // ---- chains and OSTs that the caller has named ----

  Placement checkOst(uint32_t ost) const {
    if (osts_.find(ost) == nullptr)
      return refusedPlacement(EINVAL, "there is no " + nameOf(ost) + "; 'tfs osts' lists the OSTs");
    if (osts_.config().isRemoved(ost))
      return refusedPlacement(EINVAL, nameOf(ost) + " has been removed");
    if (osts_.isLost(ost)) return refusedPlacement(EINVAL, nameOf(ost) + " has been declared lost");
    if (osts_.config().isDraining(ost))
      return refusedPlacement(EINVAL, nameOf(ost) + " is being drained and takes no new data");
    if (!takesObjects(ost)) return refusedPlacement(EHOSTDOWN, nameOf(ost) + " is down");
    return {};
  }

  Placement checkChain(ChainId chain) const {
    if (!isReplicated(chain)) return checkOst(chain.value);
    if (isParityGroup(chain))
      return refusedPlacement(EINVAL, chainName(chain) + " is a parity group and takes no copies");
    const ChainRow* row = osts_.chain(chain);
    if (row == nullptr) return refusedPlacement(EINVAL, "there is no chain " + chainName(chain));
    if (!row->isWritable())
      return refusedPlacement(EHOSTDOWN, "chain " + chainName(chain) + " cannot take writes now");
    return {};
  }

  Placement admitNamed(Chains chains) {
    const auto atPlace = [&](uint32_t ost) { return isAtPlace(ost); };
    for (const ChainId chain : chains) {
      if (auto wrong = checkChain(chain); wrong.error != 0) return wrong;
      if (wantsPlace() && std::ranges::none_of(placers_.membersOf(chain), atPlace))
        return refusedPlacement(EINVAL, "the requested OSTs are not all " + describePlace());
    }
    if (const uint64_t missing = missingBytes(chains); missing != 0)
      return lacksSpace(missing, "on the requested OSTs");
    return {.chains = std::move(chains), .pool = component_.pool};
  }

  Placement chooseNamed() {
    auto named = component_.ostList;
    if (named.empty()) named.push_back(component_.stripeOffset);
    for (const uint32_t ost : named)
      if (auto wrong = checkOst(ost); wrong.error != 0) return wrong;
    auto chosen = placers_.chooseAboveReserve({component_, pool_, copies_, {}});
    if (chosen) return admitNamed(*std::move(chosen));
    if (chosen.error() == Errno(EAGAIN)) return awaitsChains(pool_);
    return lacksSpace(wish_.sizeBytes * copies_, "on the requested OSTs");
  }

  // ---- free choice ----

  Placement awaitsChains(const Pool* pool) const {
    osts_.wantChains(nameOfPool(pool), copies_);
    return refusedPlacement(EAGAIN, fmt::format("no chain with {} copies can take writes in {} yet",
                                                copies_, describePool(pool)));
  }

  // Nothing if the chain must not be chosen.
  std::optional<Candidate> assess(ChainId chain, const Pool* pool) {
    Candidate candidate{.chain = chain, .members = placers_.membersOf(chain)};
    if (candidate.members.empty() || std::ranges::count(wish_.avoid, chain) != 0)
      return std::nullopt;
    bool atPlace = false;
    for (const uint32_t ost : candidate.members) {
      if (!takesObjects(ost) || !isInPool(pool, ost)) return std::nullopt;
      atPlace |= isAtPlace(ost);
      candidate.suspect |= suspects_.contains(ost);
      const uint64_t bytes = placers_.isAboveReserve(ost) ? placers_.headroom(ost).expected + 1 : 0;
      candidate.expectedBytes = std::min(candidate.expectedBytes, bytes);
    }
    candidate.degraded = candidate.members.size() < copies_;
    return atPlace ? std::optional(std::move(candidate)) : std::nullopt;
  }

  // The best first.
  std::vector<Candidate> candidatesIn(const Pool* pool) {
    std::vector<Candidate> candidates;
    const auto consider = [&](ChainId chain) {
      if (auto candidate = assess(chain, pool)) candidates.push_back(*std::move(candidate));
    };
    if (copies_ == 1) {
      for (const auto& [index, ost] : osts_.all()) consider({index});
    } else {
      const auto name = nameOfPool(pool);
      for (const ChainRow& row : osts_.map().chains)
        if (!row.isGroup() && row.copies() == copies_ && row.pool == name && row.isWritable())
          consider(row.id);
    }
    stableSort(candidates, {}, [](const Candidate& each) {
      return std::tuple(each.suspect, each.degraded, UINT64_MAX - each.expectedBytes);
    });
    return candidates;
  }

  // Up to `count` chains with distinct first members.
  Chains take(const std::vector<Candidate>& candidates, size_t count, bool mustFit) {
    Chains chains;
    std::set<uint32_t> heads;
    std::map<uint32_t, uint64_t> taken;
    for (const Candidate& each : candidates) {
      if (chains.size() == count) break;
      const uint64_t bytes = bytesOfStripe(chains.size(), count);
      const auto fits = [&](uint32_t ost) {
        return taken[ost] + bytes <= placers_.headroom(ost).unpromised;
      };
      if (mustFit && (each.expectedBytes == 0 || !std::ranges::all_of(each.members, fits)))
        continue;
      if (!heads.insert(each.members.front()).second) continue;
      for (const uint32_t ost : each.members) taken[ost] += bytes;
      chains.push_back(each.chain);
    }
    return chains;
  }

  Placement withoutCandidates(const Pool* pool) {
    const auto suits = [&](const auto& entry) {
      return takesObjects(entry.first) && isInPool(pool, entry.first) && isAtPlace(entry.first);
    };
    if (std::ranges::none_of(osts_.all(), suits))
      return refusedPlacement(
          wantsPlace() ? EINVAL : ENOSPC,
          fmt::format("{} has no OST{} that is up and takes new data; see 'tfs osts'",
                      describePool(pool), wantsPlace() ? " " + describePlace() : ""));
    if (placers_.domainsOf(pool) < copies_)
      return refusedPlacement(ENOSPC, fmt::format("{} has too few storage nodes for {} copies",
                                                  describePool(pool), copies_));
    return copies_ == 1 ? refusedPlacement(ENOSPC, "no other OST has free space")
                        : awaitsChains(pool);
  }

  // As for a new file, there are fewer stripes than requested if fewer OSTs have the space.
  Placement search(const Pool* pool) {
    const auto candidates = candidatesIn(pool);
    if (candidates.empty()) return withoutCandidates(pool);
    const Chains widest = take(candidates, std::min(component_.stripeCount, kStripesMax), false);
    for (size_t count = widest.size(); count > 0;) {
      Chains chains = take(candidates, count, true);
      if (chains.size() == count) return {.chains = std::move(chains)};
      count = chains.size();
    }
    const auto where = wantsPlace()
                           ? describePlace()
                           : fmt::format("for {} stripe{} in {}", widest.size(),
                                         widest.size() == 1 ? "" : "s", describePool(pool));
    return lacksSpace(std::max<uint64_t>(missingBytes(widest), 1), where);
  }

  Placement chooseIn(const Pool* pool) {
    const auto suits = [&](ChainId chain) {
      const auto candidate = assess(chain, pool);
      return candidate && !candidate->suspect && candidate->expectedBytes != 0;
    };
    for (int attempt = 0; attempt < kQuickAttempts && !wantsPlace(); ++attempt) {
      auto chosen = placers_.chooseAboveReserve({component_, pool, copies_, {}});
      if (!chosen) break;
      if (std::ranges::all_of(*chosen, suits) && missingBytes(*chosen) == 0)
        return {.chains = *std::move(chosen)};
    }
    return search(pool);
  }

  // A move into a full pool is refused, unless it may be needed to drain one of the pool's OSTs.
  bool maySpill() const {
    const auto isHere = [&](uint32_t ost) { return isInPool(pool_, ost); };
    return wish_.sizeBytes == 0 || std::ranges::any_of(osts_.config().draining, isHere);
  }

  Placement choose() {
    if (component_.instantiated()) return admitNamed(component_.chains);
    if (!component_.ostList.empty() || component_.stripeOffset != kAnyOst) return chooseNamed();
    Placement own = chooseIn(pool_);
    own.pool = component_.pool;
    if (own.error != ENOSPC || !maySpill()) return own;
    for (const Pool* pool : spillPools(osts_.config(), pool_)) {
      Placement spilled = chooseIn(pool);
      spilled.pool = pool->name;
      if (spilled.error == 0) return spilled;
      if (spilled.error == EAGAIN) own = std::move(spilled);
    }
    return own;
  }

  Placers& placers_;
  const OstTable& osts_;
  const Component& component_;
  const uint32_t copies_;
  const PlacementWish& wish_;
  const Pool* const pool_;
  std::set<uint32_t> suspects_;  // the members of the chains to avoid
};

}  // namespace

Placement placeSized(Placers& placers, const Component& component, uint32_t copies,
                     const PlacementWish& wish) {
  return SizedPlacement(placers, component, copies, wish).run();
}

}  // namespace trainfs::mds
