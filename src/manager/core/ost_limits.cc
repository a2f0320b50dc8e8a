#include "manager/core/ost_limits.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "striping/layout.h"

namespace trainfs::manager {
namespace {

constexpr uint32_t kEighthsOfMove = 8;
constexpr uint32_t kMoverThreadsMax = 256;

uint32_t eighthsOf(const OstShare& each) {
  return std::clamp<uint32_t>(std::lround(each.share * kEighthsOfMove), 1, kEighthsOfMove);
}

// Every member of a chain gets each write, whereas one of them answers a read. A member of
// a parity group gets only its fragment.
OstShares ostSharesOf(const Layout& layout, uint64_t sizeBytes, const ChainMembers& chains,
                      bool writes) {
  std::map<uint32_t, double> byOst;
  for (const auto& [object, chain, exists] : striping::objectsOf(kNoInode, layout, false)) {
    const uint64_t bytes = striping::objectSize(layout, object.component, object.stripe, sizeBytes);
    if (bytes == 0) continue;
    const double share = 1.0 * bytes / sizeBytes;
    const auto members = chains.find(chain.value);
    if (members == chains.end()) {
      byOst[chain.value] += share;
      continue;
    }
    const double written = isParityGroup(chain) ? share / codeOf(chain).data : share;
    for (const uint32_t ost : members->second)
      byOst[ost] += writes ? written : share / members->second.size();
  }
  OstShares shares;
  for (const auto& [ost, share] : byOst) shares.push_back({ost, share});
  return shares;
}

}  // namespace

uint32_t moversThatFit(uint64_t memoryBytes, uint64_t bytesPerMove) {
  return std::clamp<uint64_t>(memoryBytes / 8 / bytesPerMove, kMovesPerOst, kMoverThreadsMax);
}

OstShares readSharesOf(const Layout& layout, uint64_t sizeBytes, const ChainMembers& chains) {
  return ostSharesOf(layout, sizeBytes, chains, /*writes=*/false);
}

OstShares writeSharesOf(const Layout& layout, uint64_t sizeBytes, const ChainMembers& chains) {
  return ostSharesOf(layout, sizeBytes, chains, /*writes=*/true);
}

void OstCounts::add(const OstShares& shares) {
  for (const auto& each : shares) eighths_[each.ost] += eighthsOf(each);
}

void OstCounts::remove(const OstShares& shares) {
  for (const auto& each : shares) eighths_[each.ost] -= eighthsOf(each);
}

bool OstCounts::isBelow(uint32_t ost, uint32_t moves) const {
  const auto found = eighths_.find(ost);
  return found == eighths_.end() || found->second < moves * kEighthsOfMove;
}

bool OstCounts::areBelow(const OstShares& shares, uint32_t moves) const {
  return std::ranges::all_of(shares, [&](const auto& each) { return isBelow(each.ost, moves); });
}

OstPace::Instant OstPace::reserve(const OstShares& shares, uint64_t bytes, uint64_t bytesPerSecond,
                                  Instant earliest) {
  Instant start = earliest;
  for (const auto& [ost, share] : shares) {
    const std::chrono::duration<double> cost(share * bytes / bytesPerSecond);
    Instant& until = reservedUntil_[ost];
    until = std::max(until, earliest);
    start = std::max(start, until);
    until += std::chrono::duration_cast<Instant::duration>(cost);
  }
  return start;
}

// A skipped file costs another scan. That pays only if a file like one of the last could move now.
Offer MoveBacklog::offer(const OstShares& sources) {
  if (sources_.areBelow(sources, kPerOstMax)) return Offer::kSubmit;
  const auto needsWork = [&](const OstShares& other) {
    return !other.empty() && sources_.areBelow(other, kPerOstMax / 2);
  };
  if (std::ranges::none_of(recent_, needsWork)) return Offer::kWait;
  remember({});
  return Offer::kSkip;
}

void MoveBacklog::add(const MoveLoad& load) {
  sources_.add(load.sources);
  targets_.add(load.targets);
  remember(load.sources);
}

void MoveBacklog::remove(const MoveLoad& load) {
  sources_.remove(load.sources);
  targets_.remove(load.targets);
}

void MoveBacklog::remember(OstShares sources) {
  if (recent_.size() == kRecentFiles) recent_.pop_front();
  recent_.push_back(std::move(sources));
}

}  // namespace trainfs::manager
