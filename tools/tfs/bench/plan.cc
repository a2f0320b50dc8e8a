#include "tfs/bench/plan.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <set>

#include "admin/output/sizes.h"
#include "protocol/space_reserve.h"

namespace trainfs::tfs::bench {
namespace {

// The read has more time than the write, so that it usually reaches the end of its files. Data that
// was read ahead in vain would lower its rate.
constexpr std::array<StepKind, 11> kStepKinds = {{{"the start", 0},
                                                  {"disks", 0.36},
                                                  {"links", 0.10},
                                                  {"all links at once", 0.05},
                                                  {"sequential write", 0.14},
                                                  {"sequential read", 0.20},
                                                  {"create", 0.07},
                                                  {"stat", 0.04},
                                                  {"read of small files", 0.04},
                                                  {"the clean-up", 0},
                                                  {"the end", 0}}};
static_assert(kStepKinds.size() == static_cast<size_t>(Step::kEnd) + 1);

// A run takes this part of the free space, and of what a quota leaves.
constexpr uint64_t kSpaceDivisor = 10, kQuotaDivisor = 2;
constexpr uint64_t kSmallFilesInAllMax = 100'000;
constexpr uint64_t kDiskBytesMax = 2 * kGiB;
// Shorter probes would say little.
constexpr double kDiskSecondsMin = 1.3, kLinkSecondsMin = 0.25;
// These also keep a rank's tasks and results within one extended attribute.
constexpr size_t kTurnsMin = 4, kTurnsMax = 32;

uint64_t spareBytesOf(const TargetStatus& ost) {
  return ost.availableBytes - std::min(ost.availableBytes, spillReserveBytes(ost.totalBytes));
}

bool mayHold(const ClusterStatus& status, const Component& component, uint32_t ost) {
  if (component.isOnMdt()) return false;
  if (!component.ostList.empty()) return std::ranges::count(component.ostList, ost) != 0;
  // The stripes start at that OST, so this is exact if the indexes have no gaps.
  if (const uint64_t end = status.osts.back().index + 1; component.stripeOffset != kAnyOst)
    if ((ost + end - component.stripeOffset % end) % end >= component.stripeCount) return false;
  if (component.pool.empty()) return true;
  const auto pool = std::ranges::find(status.config.pools, component.pool, &Pool::name);
  return pool != status.config.pools.end() && std::ranges::binary_search(pool->osts, ost);
}

size_t turnsIn(Step step, double durationSeconds, double secondsMin) {
  const auto turns = static_cast<size_t>(kindOf(step).share * durationSeconds / secondsMin);
  return std::clamp(turns, kTurnsMin, kTurnsMax);
}

// Disks are measured one at a time if the time allows it, because they may share a controller.
std::vector<std::vector<OstTask>> groupDisks(const std::vector<const TargetStatus*>& osts,
                                             uint64_t rankBytes, size_t turns) {
  const size_t atOnce = std::min<size_t>(
      {(osts.size() + turns - 1) / turns, kDisksAtOnce, rankBytes / (kDiskFiles * kMiB)});
  std::vector<std::vector<OstTask>> groups;
  for (size_t i = 0; i < std::min(osts.size(), turns * atOnce); ++i) {
    if (i % atOnce == 0) groups.emplace_back();
    // The OSTs may not have freed the files of the last group yet.
    const uint64_t bytes =
        std::min({rankBytes / atOnce / 2, spareBytesOf(*osts[i]) / kSpaceDivisor, kDiskBytesMax});
    groups.back().push_back({osts[i]->index, std::max(bytes, kDiskFiles * kMiB), {}});
  }
  return groups;
}

}  // namespace

const StepKind& kindOf(Step step) {
  return kStepKinds.at(static_cast<size_t>(step));
}

std::vector<const TargetStatus*> usableOsts(const ClusterStatus& status, const Layout& layout) {
  std::map<std::string, size_t> counts;  // by node
  std::multimap<size_t, const TargetStatus*> turns;
  for (const TargetStatus& ost : status.osts) {
    const auto holds = [&](const Component& each) { return mayHold(status, each, ost.index); };
    if (ost.isWritable() && !status.config.isDraining(ost.index) &&
        !status.config.isRemoved(ost.index) && !status.config.isLost(ost.index, ost.uuid) &&
        spareBytesOf(ost) >= kSpaceDivisor * kDiskFiles * kMiB &&
        std::ranges::any_of(layout.components, holds))
      turns.emplace(counts[ost.nodeName()]++, &ost);
  }
  std::vector<const TargetStatus*> osts;
  for (const auto& [turn, ost] : turns) osts.push_back(ost);
  return osts;
}

Allowance fitAllowance(Allowance wanted, uint32_t ranks, const FreeSpace& space,
                       const std::vector<const TargetStatus*>& osts) {
  if (osts.empty())
    throw Failure(ENOSPC, "no OST for this directory is up and has free space; see 'tfs df'");
  uint64_t spareBytes = 0;
  std::vector<uint64_t> spares;
  for (const TargetStatus* ost : osts) spareBytes += spares.emplace_back(spareBytesOf(*ost));
  std::ranges::sort(spares);
  // All files of a rank can land on the fullest OST. But placement avoids one that is far fuller
  // than the others, and a file leaves it before it reaches the reserve.
  const uint64_t leastBytes = std::max(spares.front(), spares[spares.size() / 2] / 4);
  const uint64_t forDisks = std::min(
      std::min(space.bytes, spareBytes / kCopiesMax) / kSpaceDivisor / ranks, leastBytes / 2);
  const uint64_t forQuota = space.quotaBytes / kQuotaDivisor / ranks;
  wanted.bytes = std::min({wanted.bytes, forDisks, forQuota}) / kMiB * kMiB;
  const uint64_t bytesMin = std::max(kRankBytesMin, 2 * kMiB * wanted.threads);
  if (wanted.bytes < bytesMin)
    throw Failure(
        forQuota < bytesMin ? EDQUOT : ENOSPC,
        fmt::format("each rank needs {}, but a run takes only {}; free some space, or "
                    "use fewer ranks or threads",
                    formatBytes(bytesMin),
                    forQuota < bytesMin ? "half of what your quota leaves (see 'tfs quota')"
                                        : "a tenth of the free space (see 'df' and 'tfs df')"));
  const uint64_t inodes =
      std::min(space.inodes / kSpaceDivisor, space.quotaInodes / kQuotaDivisor) / ranks;
  const uint64_t otherInodes = std::max<uint64_t>(kDisksAtOnce * kDiskFiles, wanted.threads);
  if (inodes < 2 * otherInodes)
    throw Failure(space.quotaInodes / kQuotaDivisor / ranks == inodes ? EDQUOT : ENOSPC,
                  fmt::format("each rank needs {} inodes, but a run takes only a tenth of the free "
                              "ones, and half of what a quota leaves; see 'df -i' and 'tfs quota'",
                              2 * otherInodes));
  wanted.smallFiles = std::min({wanted.smallFiles, kSmallFilesInAllMax / ranks,
                                inodes - otherInodes, wanted.bytes / 8 / kSmallFileBytes});
  return wanted;
}

std::vector<Tasks> assignTasks(const std::vector<std::string>& nodes,
                               const std::vector<const TargetStatus*>& osts, uint64_t rankBytes,
                               double durationSeconds) {
  std::vector<uint32_t> firsts;  // the first rank of each node
  std::set<std::string> seen;
  for (uint32_t rank = 0; rank < nodes.size(); ++rank)
    if (seen.insert(nodes[rank]).second) firsts.push_back(rank);
  std::map<std::string, std::vector<const TargetStatus*>> byNode;
  std::vector<std::vector<const TargetStatus*>> disks(firsts.size()), servers;
  for (size_t i = 0; i < osts.size(); ++i) {
    byNode[osts[i]->nodeName()].push_back(osts[i]);
    disks[i % firsts.size()].push_back(osts[i]);
  }
  for (auto& [node, own] : byNode) servers.push_back(std::move(own));

  std::vector<Tasks> tasks(nodes.size());
  const size_t linkTurns = turnsIn(Step::kLinks, durationSeconds, kLinkSecondsMin);
  for (size_t i = 0; i < servers.size(); ++i) {
    const TargetStatus& ost = *servers[i].front();
    const bool isOwn = nodes[firsts[i % firsts.size()]] == ost.nodeName();
    auto& links = tasks[firsts[(i + (isOwn ? 1 : 0)) % firsts.size()]].links;
    if (links.size() < linkTurns) links.push_back({ost.index, 0, ost.address});
  }
  for (size_t i = 0; i < firsts.size(); ++i) {
    Tasks& own = tasks[firsts[i]];
    own.diskGroups =
        groupDisks(disks[i], rankBytes, turnsIn(Step::kDisks, durationSeconds, kDiskSecondsMin));
    for (size_t k = 0; k < std::min(kNetworkFiles, servers.size()); ++k) {
      const size_t turn = i * kNetworkFiles + k;
      const auto& server = servers[turn % servers.size()];
      const TargetStatus& ost = *server[turn / servers.size() % server.size()];
      own.network.push_back({ost.index, 0, ost.address});
    }
  }
  return tasks;
}

}  // namespace trainfs::tfs::bench
