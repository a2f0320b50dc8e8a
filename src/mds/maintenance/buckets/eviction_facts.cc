#include "mds/maintenance/buckets/eviction_facts.h"

#include <kj/exception.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "mds/cluster/placement/placers.h"
#include "mds/cluster/services/config_service.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/readers/readers.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/buckets/imports.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/shares.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kLinkedMarkRetryDelay = 1 * kj::SECONDS;
constexpr size_t kHoldersInspectedMax = 32;  // the oldest ones, which include the live file

// Its objects are freed only with the release of all files that hold them. So these files share the
// space, and the use of one counts for all.
struct EvictionCandidate {
  struct Holder {
    InodeId inode;
    std::optional<tiering::Heat> heat;
  };

  Layout layout;  // empty if one of the holders cannot be released
  std::vector<Holder> inspected;
  size_t holders = 1;
  bool awaitsCheckpoint = false;  // see ReleaseDataOp
};

EvictionCandidate readCandidate(const View& view, HeatReader& heat, InodeId inode, Time now) {
  const auto file = findInode(view, inode);
  if (!file) return {};
  EvictionCandidate candidate{decodeLayoutOf(*file), {}};
  std::vector<InodeId> holders{inode};
  if (candidate.layout.isShared()) holders = holdersOf(view, inode, candidate.layout);
  candidate.holders = holders.size();
  holders.resize(std::min(holders.size(), kHoldersInspectedMax));
  if (std::ranges::count(holders, inode) == 0) holders.push_back(inode);
  for (const InodeId holder : holders) {
    const auto stored = findInode(view, holder);
    const auto record = findOrigin(view, holder);
    if (!stored || (!record && stored->attributes.links == 0)) {
      --candidate.holders;  // The unnamed file of a restore is about to go.
      continue;
    }
    if (!record || record->dirty || record->pinnedUntilSeconds > now.seconds ||
        !isOriginSafe(*record, isSealed(stored->attributes)))
      return {};
    candidate.inspected.push_back({holder, heat.find(holder)});
    if (holder == inode)
      candidate.awaitsCheckpoint =
          record->exported || (record->restoredSeconds == 0 && hasSafeBuckets(view));
  }
  return candidate;
}

std::vector<EvictionCandidate> readCandidates(const View& view, const std::vector<InodeId>& files,
                                              Time now) {
  std::vector<EvictionCandidate> candidates(files.size());
  HeatReader heat(view);
  for (size_t i = 0; i < files.size(); ++i) {
    // `tfs fsck` reports a corrupt record.
    (void)kj::runCatchingExceptions(
        [&] { candidates[i] = readCandidate(view, heat, files[i], now); });
  }
  return candidates;
}

uint64_t membersOnPool(const OstTable& osts, const Pool* pool, ChainId chain) {
  if (!isReplicated(chain)) return isInPool(pool, chain.value) ? 1 : 0;
  const ChainRow* row = osts.chain(chain);
  if (pool == nullptr || row == nullptr) return membersOf(chain);
  return std::ranges::count_if(row->members,
                               [pool](const auto& member) { return isInPool(pool, member.ost); });
}

// Null if the data may go to several pools, as that of a full tier does.
const Pool* onlyPoolOf(const ClusterConfig& config, const std::vector<Component>& components) {
  const std::string& name = components.front().pool;
  const bool isOnly =
      std::ranges::all_of(components, [&](const Component& each) { return each.pool == name; }) &&
      std::ranges::count(config.tiers, name, &PoolTier::pool) == 0;
  return isOnly ? usablePool(config, name) : nullptr;
}

}  // namespace

EvictionFacts::EvictionFacts(const PolicyParts& parts, TierService& tiers)
    : parts_(parts), tiers_(tiers) {
  if (parts_.mdts.isHere(kRootInode)) parts_.tasks.add(followLinks());
}

// The configuration reaches all clients and MDTs, which then track heat.
kj::Promise<void> EvictionFacts::followLinks() {
  for (;;) {
    co_await parts_.osts.changed().exclusiveJoin(linksChanged_.wait());
    while (parts_.osts.map().featureLevel >= kLevelSafeBuckets) {
      const bool hasLinks = !bucketLinks(*parts_.store.snapshot()).empty();
      if (hasLinks == parts_.osts.config().hasBucketLinks()) break;
      const auto mark = [hasLinks](ClusterConfig& config) {
        storeParameter(config, kBucketsLinked.name,
                       hasLinks ? std::optional<uint64_t>(1) : std::nullopt);
        return Refusal{};
      };
      const auto refusal = co_await parts_.config.change(mark);
      if (refusal.error != 0) co_await parts_.timer.afterDelay(kLinkedMarkRetryDelay);
    }
  }
}

kj::Promise<void> EvictionFacts::describe(std::string pool,
                                          capnp::List<rpc::bucket::File>::Builder files) {
  std::vector<InodeId> inodes;
  for (auto file : files) inodes.push_back(InodeId{file.getInode()});
  if (inodes.empty()) co_return;
  const Time now = parts_.choices.clock().now();
  const auto read = [inodes, now](const View& view) { return readCandidates(view, inodes, now); };
  const auto candidates = co_await parts_.readers.scan(read);
  const Pool* wanted = usablePool(parts_.osts.config(), pool);
  const bool keepsObjects = keepsReplaced(*parts_.store.snapshot(), now);
  for (size_t i = 0; i < inodes.size(); ++i) {
    auto file = files[i];
    const Layout& layout = candidates[i].layout;
    for (const auto& holder : candidates[i].inspected) {
      const int64_t readSeconds = tiers_.heatOf(holder.heat, holder.inode).readAtMs / 1000;
      file.setUsedSeconds(std::max(file.getUsedSeconds(), readSeconds));
      if (!parts_.sessions.openers(holder.inode, kMdsItself, 1).empty()) file.setOpen(true);
    }
    uint64_t storedBytes = 0;
    for (const auto& placed : striping::objectsOf(inodes[i], layout, true)) {
      storedBytes += membersOnPool(parts_.osts, wanted, placed.chain) *
                     bytesPerMember(placed.chain, striping::objectSize(
                                                      layout, placed.object.component,
                                                      placed.object.stripe, file.getSizeBytes()));
    }
    file.setStoredBytes(storedBytes / std::max<size_t>(candidates[i].holders, 1));
    file.setElsewhere(storedBytes == 0);
    file.setFreesLater(keepsObjects && candidates[i].awaitsCheckpoint);
  }
}

// In doubt the file fits, because the agent refuses a restore that does not.
void EvictionFacts::describeFit(InodeId inode, rpc::bucket::Reply::Builder reply) const {
  const auto file = findInode(*parts_.store.snapshot(), inode);
  if (!file || !isReleased(*file) || parts_.osts.settling()) return;
  const uint64_t sizeBytes = std::min(file->attributes.sizeBytes, kFileBytesMax / kCopiesMax);
  Layout layout{.components = decodeLayoutOf(*file).components};
  tiers_.place(layout, inode, sizeBytes);
  auto& components = layout.components;
  std::erase_if(components, [sizeBytes](const Component& each) {
    return each.isOnMdt() || each.startBytes >= sizeBytes;
  });
  if (components.empty()) return;
  const Pool* pool = onlyPoolOf(parts_.osts.config(), components);
  const bool keepsReserve = std::ranges::all_of(
      components, [this](const Component& each) { return parts_.choices.copiesFor(each) > 1; });
  uint64_t totalBytes = 0, availableBytes = 0, neededBytes = 0;
  uint32_t activeOsts = 0;
  for (const auto& [index, ost] : parts_.osts.all()) {
    if (!ost.active || !isInPool(pool, index)) continue;
    const uint64_t reserveBytes = keepsReserve ? replicaReserveBytes(ost.space.totalBytes) : 0;
    totalBytes += ost.space.totalBytes;
    availableBytes += std::max(ost.space.availableBytes, reserveBytes) - reserveBytes;
    ++activeOsts;
  }
  for (const Component& each : components) {
    neededBytes += (std::min(each.endBytes, sizeBytes) - each.startBytes) *
                   std::min(parts_.choices.copiesFor(each), activeOsts);
  }
  auto fit = reply.initFit();
  if (pool != nullptr) fit.setPool(pool->name);
  fit.setNeededBytes(neededBytes);
  fit.setTotalBytes(totalBytes);
  fit.setAvailableBytes(availableBytes);
}

}  // namespace trainfs::mds
