#include "mds/maintenance/drain/drain_service.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "mds/cluster/placement/choices.h"
#include "mds/cluster/replication/chain_service.h"
#include "mds/cluster/replication/replication_admin.h"
#include "mds/cluster/services/config_service.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/maintenance/drain/drain_fit.h"
#include "mds/maintenance/drain/last_copies.h"
#include "mds/maintenance/drain/ost_scan.h"
#include "mds/readers/readers.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kDropEndedMovesEvery = 1 * kj::SECONDS;

void addOsts(std::vector<uint32_t>& list, DrainService::Osts osts) {
  osts.insert(list.begin(), list.end());
  list.assign(osts.begin(), osts.end());
}

void eraseOsts(std::vector<uint32_t>& list, const DrainService::Osts& osts) {
  std::erase_if(list, [&](uint32_t ost) { return osts.contains(ost); });
}

}  // namespace

DrainService::DrainService(const PolicyParts& parts)
    : parts_(parts),
      isMdt0_(mdtIndex(*parts.store.snapshot()) == 0),
      cancelledVersion_(parts.osts.config().version) {
  parts_.tasks.add(dropEndedMoves());
}

// A move also ends without a request, when its mover's session does.
kj::Promise<void> DrainService::dropEndedMoves() {
  for (;;) {
    co_await parts_.timer.afterDelay(kDropEndedMovesEvery);
    parts_.choices.dropEndedMoves(*parts_.store.snapshot());
  }
}

std::string DrainService::nameOf(uint32_t ost) const {
  return ostName(parts_.osts.map().fsname, ost);
}

Refusal DrainService::checkRequest(const Osts& osts) const {
  if (!isMdt0_)
    return {EINVAL, "this server does not serve MDT0000; give the mount source of the file system"};
  for (const uint32_t ost : osts)
    if (parts_.osts.find(ost) == nullptr)
      return {ENOENT, fmt::format("there is no {}; 'tfs osts' lists the OSTs", nameOf(ost))};
  return checkFeatureLevel(parts_.osts, kLevelRelocation, "moving data off an OST");
}

kj::Promise<Refusal> DrainService::moveMember(ChainId chain, uint32_t from, uint32_t to) {
  if (auto refusal = checkRequest({from, to}); refusal.error != 0) return refusal;
  return parts_.chains.moveMember(chain, from, to);
}

kj::Promise<Refusal> DrainService::drain(Osts osts, std::optional<DrainCensus> census) {
  if (auto refusal = checkRequest(osts); refusal.error != 0) co_return refusal;
  const auto isDraining = [&](uint32_t ost) { return parts_.osts.config().isDraining(ost); };
  if (std::ranges::all_of(osts, isDraining)) co_return Refusal{};
  auto change = parts_.config.change([&](ClusterConfig& config) -> Refusal {
    for (const uint32_t ost : osts)
      if (config.isRemoved(ost)) return {ENOENT, nameOf(ost) + " has been removed"};
    addOsts(config.draining, osts);
    return checkDrainFits(parts_.osts, {config.draining.begin(), config.draining.end()}, census);
  });
  const Refusal refusal = co_await change;
  if (refusal.error == 0)
    for (const uint32_t ost : osts) spdlog::info("{} is being drained", nameOf(ost));
  co_return Refusal(refusal);
}

kj::Promise<Refusal> DrainService::cancel(Osts osts) {
  if (auto refusal = checkRequest(osts); refusal.error != 0) co_return refusal;
  auto change = parts_.config.change([&](ClusterConfig& config) -> Refusal {
    for (const uint32_t ost : osts)
      if (config.isRemoved(ost)) return {ENOENT, nameOf(ost) + " has been removed"};
    eraseOsts(config.draining, osts);
    cancelledVersion_ = config.version + 1;
    return {};
  });
  const Refusal refusal = co_await change;
  if (refusal.error == 0)
    for (const uint32_t ost : osts) spdlog::info("{} is not being drained", nameOf(ost));
  co_return Refusal(refusal);
}

kj::Promise<DrainService::Scanned> DrainService::scan(Osts osts, uint64_t configVersion,
                                                      std::string cursor, bool sparesTrash) {
  if (!isScanCursor(cursor)) co_return Scanned{{EINVAL, "malformed scan cursor"}};
  if (parts_.osts.config().version < configVersion)
    co_return Scanned{{EAGAIN, "it has not got the latest configuration from MDT0000 yet"}};
  if (cursor.empty()) {
    // After the barrier, the store has every layout that was placed before the drain began:
    // placement and appending to the log happen in one turn of the event loop.
    const auto outcome = co_await parts_.commands.barrier();
    if (outcome.error != 0) co_return Scanned{{outcome.error, "it cannot write to its log"}};
  }
  co_await parts_.readers.load([cursor](const View& view) { touchOstScan(view, cursor); });
  auto step = scanForOsts(*parts_.store.snapshot(), parts_.osts, osts, cursor);
  // An idle client would otherwise keep its reserved layouts.
  for (const InodeId directory : step.heldDirectories) parts_.leases.holds().recall(directory);
  for (auto& [ost, use] : step.found.osts) {
    if (sparesTrash || use.kept == 0 || !parts_.osts.config().isDraining(ost)) continue;
    use.pending += std::exchange(use.kept, 0);
    vacateTrash_(ost);
  }
  co_return Scanned{.found = std::move(step.found), .next = std::move(step.next)};
}

Refusal DrainService::checkRemoval(const ClusterConfig& config, const Osts& osts) const {
  for (const uint32_t ost : osts) {
    if (!config.isDraining(ost) && !config.isRemoved(ost))
      return {EBUSY, fmt::format("{} has not been drained; run 'tfs ost drain {}' first",
                                 nameOf(ost), ost)};
    if (const size_t chains = parts_.chains.table().chainsOf(ost).size(); chains != 0)
      return {EBUSY, fmt::format("{} is still a member of {} chains; wait with 'tfs ost drain {}'",
                                 nameOf(ost), chains, ost)};
  }
  // The last change of a row may have been decided, but not stored yet.
  const auto isRemoved = [&](const ChainMember& member) { return osts.contains(member.ost); };
  for (const ChainRow& row : parts_.osts.map().chains)
    if (std::ranges::any_of(row.members, isRemoved))
      return {EAGAIN, "chain " + chainName(row.id) + " is being changed; try again"};
  return {};
}

kj::Promise<Refusal> DrainService::remove(Osts osts, uint64_t configVersion,
                                          std::set<uint16_t> scannedMdts) {
  if (auto refusal = checkRequest(osts); refusal.error != 0) co_return refusal;
  const auto isRemoved = [&](uint32_t ost) { return parts_.osts.config().isRemoved(ost); };
  if (std::ranges::all_of(osts, isRemoved)) co_return Refusal{};
  if (auto refusal = checkRemoval(parts_.osts.config(), osts); refusal.error != 0)
    co_return refusal;
  Refusal needed = co_await checkNoLastCopies(parts_.osts, parts_.chains, parts_.timer, osts);
  if (needed.error != 0) co_return std::move(needed);
  auto change = parts_.config.change([&](ClusterConfig& config) -> Refusal {
    if (auto refusal = checkRemoval(config, osts); refusal.error != 0) return refusal;
    if (cancelledVersion_ > configVersion)
      return {EAGAIN, "the configuration has changed during the check; try again"};
    for (const MdtAddress& mdt : parts_.mdts.addresses())
      if (!scannedMdts.contains(mdt.index))
        return {EAGAIN, fmt::format("MDT{:04x} has not been checked; try again", mdt.index)};
    addOsts(config.removed, osts);
    eraseOsts(config.draining, osts);
    eraseOsts(config.maintenance, osts);
    for (Pool& pool : config.pools) eraseOsts(pool.osts, osts);
    return {};
  });
  co_return co_await change;
}

}  // namespace trainfs::mds
