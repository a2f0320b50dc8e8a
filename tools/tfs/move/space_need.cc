#include "tfs/move/space_need.h"

#include <algorithm>

#include "admin/cluster/chains.h"
#include "admin/output/sizes.h"
#include "protocol/space_reserve.h"
#include "striping/layout.h"

namespace trainfs::tfs {
namespace {

// The data of a sparse file is taken to be spread evenly.
uint64_t componentBytes(const Component& component, FileExtent file) {
  if (component.isOnMdt() || component.startBytes >= file.sizeBytes) return 0;
  const uint64_t covered = std::min(component.endBytes, file.sizeBytes) - component.startBytes;
  if (file.usedBytes >= file.sizeBytes) return covered;
  const double density = static_cast<double>(file.usedBytes) / static_cast<double>(file.sizeBytes);
  return static_cast<uint64_t>(density * static_cast<double>(covered));
}

}  // namespace

uint64_t bytesToCopy(const Layout& layout, FileExtent file) {
  const uint64_t onMdt = striping::bytesOnMdt(layout, {0, file.sizeBytes});
  return std::min(file.usedBytes, file.sizeBytes - onMdt);
}

void SpaceNeed::add(const Layout& present, const Layout& target, FileExtent file, ParityCode code) {
  std::map<Destination, uint64_t> needed;
  for (const Component& component : target.components) {
    const uint64_t bytes = componentBytes(component, file);
    if (bytes == 0) continue;
    needed[{component.pool}] += code ? bytes / code.data * code.fragments()
                                     : bytes * copiesOfComponent(&status_, component);
    if (!component.ostList.empty()) needed[{component.pool, component.ostList}] += bytes;
    if (!change_.node.empty() || !change_.rack.empty()) needed[{component.pool, {}, true}] += bytes;
  }
  for (const auto& [destination, bytes] : needed) {
    Balance& balance = balances_[destination];
    balance.netBytes += static_cast<int64_t>(bytes);
    balance.peakBytes = std::max(balance.peakBytes, balance.netBytes);
    balance.netBytes -= static_cast<int64_t>(bytesIn(destination, present, file));
  }
}

std::string SpaceNeed::shortage() const {
  for (const auto& [destination, balance] : balances_) {
    const uint64_t available = availableIn(destination);
    const auto needed = static_cast<uint64_t>(balance.peakBytes);
    if (needed <= available) continue;
    return "not enough space " + describe(destination) + ": " + formatBytes(needed) + " needed, " +
           formatBytes(available) + " available, " + formatBytes(needed - available) + " missing";
  }
  return {};
}

uint64_t SpaceNeed::spareBytes() const {
  uint64_t spare = UINT64_MAX;
  for (const auto& [destination, balance] : balances_) {
    const uint64_t available = availableIn(destination);
    spare = std::min(spare, available - std::min<uint64_t>(available, balance.peakBytes));
  }
  return spare;
}

uint64_t SpaceNeed::availableIn(const Destination& destination) const {
  uint64_t available = 0;
  for (const TargetStatus& ost : status_.osts)
    if (includes(destination, ost))  // a move must leave the reserve to writers
      available +=
          ost.availableBytes - std::min(ost.availableBytes, spillReserveBytes(ost.totalBytes));
  return available;
}

bool SpaceNeed::includes(const Destination& destination, const TargetStatus& ost) const {
  if (!destination.osts.empty() && std::ranges::count(destination.osts, ost.index) == 0)
    return false;
  if (destination.isNear && ((!change_.node.empty() && ost.node != change_.node) ||
                             (!change_.rack.empty() && ost.rack != change_.rack)))
    return false;
  return takesObjects(status_, ost, destination.pool);
}

uint64_t SpaceNeed::bytesIn(const Destination& destination, const Layout& layout,
                            FileExtent file) const {
  uint64_t bytes = 0;
  for (const Component& component : layout.components)
    for (const ChainId chain : component.chains)
      for (const uint32_t index : ostsOf(&status_, chain)) {
        const TargetStatus* ost = findOst(status_, index);
        if (ost != nullptr && includes(destination, *ost))
          bytes += bytesPerMember(chain, componentBytes(component, file) / component.chains.size());
      }
  return bytes;
}

std::string SpaceNeed::describe(const Destination& destination) const {
  if (!destination.osts.empty()) return "on the OSTs of -o";
  const std::string pool = destination.pool.empty() ? "" : "in pool " + destination.pool;
  if (!destination.isNear) return pool.empty() ? "in the file system" : pool;
  return (change_.node.empty() ? "in rack " + change_.rack : "on node " + change_.node) +
         (pool.empty() ? "" : " " + pool);
}

}  // namespace trainfs::tfs
