#include "mds/maintenance/drain/drain_fit.h"

#include <algorithm>
#include <cerrno>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/placement/placers.h"
#include "mds/state/model/records.h"
#include "protocol/space_reserve.h"
#include "striping/code_rule.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::mds {
namespace {

class DrainFit {
 public:
  DrainFit(const OstTable& table, const std::set<uint32_t>& leaving,
           const std::optional<DrainCensus>& census)
      : table_(table),
        config_(table.config()),
        leaving_(leaving),
        census_(census),
        shareNodes_(config_.valueOf(kCopiesShareNodes, 0) != 0) {}

  Refusal run() {
    if (roomOf(nullptr).byDomain.empty())
      return {ENOSPC, "no other OST is up to take the data; add an OST first"};
    if (auto refusal = addChains(); refusal.error != 0) return refusal;
    if (census_) {
      for (const auto& [name, bytes] : census_->poolBytes) {
        singles_[usablePool(config_, name)] += bytes;
        totalBytes_ += bytes;
      }
    } else if (table_.map().featureLevel >= kLevelOwnedSnapshots) {
      return {ERANGE, "cloned objects can share disk blocks, so the used space is no upper limit"};
    } else if (!assumeTheMost()) {
      return {ERANGE, "the space used on an OST that is down is not known"};
    }
    return checkSpace();
  }

 private:
  // The free space above the reserve of the OSTs that stay and are up.
  struct Room {
    uint64_t bytes = 0;
    std::map<std::string, uint64_t> byDomain;
  };
  // Whether the same OSTs allow a parity group by the rule for nodes, and by that for racks.
  struct GroupFit {
    bool nodes = false, racks = false;
  };
  // A pool, and the domains of the copies that stay.
  using CopyGroup = std::pair<const Pool*, std::set<std::string>>;

  // What two copies must not share.
  std::string domainOf(uint32_t ost) const {
    const Ost* known = table_.find(ost);
    return shareNodes_ || known == nullptr ? std::to_string(ost) : nodeOf(known->record);
  }

  const Room& roomOf(const Pool* pool) {
    const auto [entry, isNew] = rooms_.try_emplace(pool);
    if (!isNew) return entry->second;
    for (const auto& [index, ost] : table_.all()) {
      if (!ost.isWritable() || leaving_.contains(index) || !isInPool(pool, index)) continue;
      const uint64_t reserve = spillReserveBytes(ost.space.totalBytes);
      const uint64_t bytes = std::max(ost.space.availableBytes, reserve) - reserve;
      entry->second.bytes += bytes;
      entry->second.byDomain[domainOf(index)] += bytes;
    }
    return entry->second;
  }

  Refusal addChains() {
    for (const ChainRow& row : table_.map().chains) {
      const auto moves = [&](const ChainMember& member) {
        return !member.leaving && leaving_.contains(member.ost);
      };
      const size_t moving = std::ranges::count_if(row.members, moves);
      if (moving == 0) continue;
      if (row.isGroup()) {
        if (auto refusal = addGroup(row, moving); refusal.error != 0) return refusal;
        continue;
      }
      CopyGroup group{usablePool(config_, row.pool), {}};
      for (const ChainMember& member : row.members)
        if (!member.leaving && !moves(member)) group.second.insert(domainOf(member.ost));
      const auto& domains = roomOf(group.first).byDomain;
      size_t others = domains.size();
      for (const auto& domain : group.second) others -= domains.contains(domain) ? 1 : 0;
      if (others < moving) return lacksNodes(row, group.first, moving - others);
      uint64_t bytes = 0;
      if (census_ && census_->chainBytes.contains(row.id.value))
        bytes = moving * census_->chainBytes.at(row.id.value);
      copies_[group] += bytes;
      totalBytes_ += bytes;
    }
    return {};
  }

  // The fragments of a group never share a node, whatever `copies-share-nodes` says. MDT0 breaks
  // the rack rule if it must, so a drain that would force it to do so with data is refused here.
  Refusal addGroup(const ChainRow& row, size_t moving) {
    const Pool* pool = usablePool(config_, row.pool);
    const ParityCode code = codeOf(row.id);
    const GroupFit fit = fitOf(pool, code);
    uint64_t bytes = 0;
    if (census_ && census_->chainBytes.contains(row.id.value))
      bytes = moving * census_->chainBytes.at(row.id.value);
    if (!fit.nodes)
      return {ENOSPC, fmt::format("parity group {} needs OSTs on {} nodes, and {} would have too "
                                  "few; add or start an OST on another node first",
                                  chainName(row.id), code.fragments(), describePool(pool))};
    if (!fit.racks && bytes != 0)
      return {ENOSPC, fmt::format("parity group {} may have {} fragments in a rack, and {} would "
                                  "have too few nodes for that; add or start an OST first",
                                  chainName(row.id), uint32_t{code.parity}, describePool(pool))};
    CopyGroup group{pool, {}};
    for (const ChainMember& member : row.members)
      if (!member.leaving && !leaving_.contains(member.ost))
        group.second.insert(domainOf(member.ost));
    copies_[group] += bytes;
    totalBytes_ += bytes;
    return {};
  }

  GroupFit fitOf(const Pool* pool, ParityCode code) {
    const auto [entry, isNew] = fits_.try_emplace({pool, code});
    if (!isNew) return entry->second;
    striping::GroupDraft<std::string> byNodes(code, false);
    striping::GroupDraft<std::string> byRacks(code, true);
    std::set<std::string> racks;
    for (const auto& [index, ost] : table_.all()) {
      if (!ost.isWritable() || leaving_.contains(index) || !isInPool(pool, index)) continue;
      byNodes.add(nodeOf(ost.record), ost.record.rack);
      byRacks.add(nodeOf(ost.record), ost.record.rack);
      racks.insert(ost.record.rack);
    }
    entry->second = {.nodes = byNodes.isComplete(),
                     .racks = racks.size() == 1 || byRacks.isComplete()};
    return entry->second;
  }

  Refusal lacksNodes(const ChainRow& row, const Pool* pool, size_t missing) const {
    const char* domain = shareNodes_ ? "OST" : "node";
    return {ENOSPC,
            fmt::format("chain {} needs {} copies on different {}s, and {} would have {} "
                        "{}{} too few; add or start an OST{} first",
                        chainName(row.id), row.copies(), domain, describePool(pool), missing,
                        domain, missing == 1 ? "" : "s", shareNodes_ ? "" : " on another node")};
  }

  // False: there is no upper limit.
  bool assumeTheMost() {
    for (const uint32_t index : leaving_) {
      const Ost& ost = *table_.find(index);
      if (!ost.active) return false;
      const uint64_t used =
          std::max(ost.space.totalBytes, ost.space.freeBytes) - ost.space.freeBytes;
      totalBytes_ += used;
      for (const Pool& pool : config_.pools)
        if (isInPool(&pool, index)) singles_[&pool] += used;
    }
    for (auto& [group, bytes] : copies_) bytes = totalBytes_;
    return true;
  }

  // Single copies may spill to other tiers.
  uint64_t roomWithSpill(const Pool* pool) {
    uint64_t bytes = roomOf(pool).bytes;
    for (const Pool* other : spillPools(config_, pool)) bytes += roomOf(other).bytes;
    return bytes;
  }

  Refusal checkSpace() {
    Refusal worst;
    uint64_t mostMissing = 0;
    const auto require = [&](uint64_t needed, uint64_t room, const std::string& where) {
      if (needed <= room || needed - room <= mostMissing) return;
      mostMissing = needed - room;
      worst = {census_ ? ENOSPC : ERANGE,
               fmt::format("{} must move, but the other OSTs of {} can take only {}: {} missing; "
                           "add an OST or remove files first",
                           describeBytes(needed), where, describeBytes(room),
                           describeBytes(mostMissing))};
    };
    require(totalBytes_, roomOf(nullptr).bytes, describePool(nullptr));
    std::map<const Pool*, uint64_t> copiesByPool;
    for (const auto& [group, bytes] : copies_) {
      const Room& room = roomOf(group.first);
      uint64_t usable = room.bytes;
      for (const auto& domain : group.second)
        if (room.byDomain.contains(domain)) usable -= room.byDomain.at(domain);
      require(bytes, usable, describePool(group.first) + " on nodes without another copy");
      if (census_) copiesByPool[group.first] += bytes;
    }
    for (const auto& [pool, bytes] : copiesByPool)
      require(bytes, roomOf(pool).bytes, describePool(pool));
    for (const auto& [pool, bytes] : singles_)
      require(bytes + copiesByPool[pool], roomWithSpill(pool), describePool(pool));
    return worst;
  }

  const OstTable& table_;
  const ClusterConfig& config_;
  const std::set<uint32_t>& leaving_;
  const std::optional<DrainCensus>& census_;
  const bool shareNodes_;
  std::map<const Pool*, Room> rooms_;
  std::map<std::pair<const Pool*, ParityCode>, GroupFit> fits_;
  // The bytes that must move.
  std::map<const Pool*, uint64_t> singles_;
  std::map<CopyGroup, uint64_t> copies_;
  uint64_t totalBytes_ = 0;
};

}  // namespace

Refusal checkDrainFits(const OstTable& table, const std::set<uint32_t>& leaving,
                       const std::optional<DrainCensus>& census) {
  return DrainFit(table, leaving, census).run();
}

}  // namespace trainfs::mds
