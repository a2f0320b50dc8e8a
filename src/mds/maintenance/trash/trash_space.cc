#include "mds/maintenance/trash/trash_space.h"

#include <algorithm>
#include <string>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "mds/readers/readers.h"

namespace trainfs::mds {

TrashSpace::TrashSpace(const PolicyParts& parts, Log& log, TrashPolicy& policy,
                       TrashStatistics& statistics, const TrashSpacePeers& peers)
    : figures(parts, peers),
      purger(parts, figures, statistics),
      expiry(parts, figures, purger),
      osts(parts, figures, purger, peers),
      mdt(parts, log, policy, figures, purger),
      parts_(parts) {}

void TrashSpace::vacate(uint32_t ost) {
  toVacate_.insert(ost);
  vacating_.notify();
}

kj::Promise<void> TrashSpace::run() {
  const auto isDraining = [this](uint32_t ost) { return parts_.osts.config().isDraining(ost); };
  for (;;) {
    while (toVacate_.empty()) co_await vacating_.wait();
    const auto leaving = std::exchange(toVacate_, {});
    const auto reason = ostName(parts_.osts.map().fsname, *leaving.begin()) + " is being removed";
    for (std::string from;;) {
      const auto page = co_await parts_.readers.scan(
          [leaving, from](const View& view) { return planOstRemoval(view, leaving, from); });
      if (!std::ranges::all_of(leaving, isDraining)) break;
      if (!co_await purger.purgeEarly(page, reason) || page.next.empty()) break;
      from = page.next;
    }
  }
}

TrashGauges<uint64_t> TrashSpace::gauges() const {
  const TrashTotals& own = figures.own();
  TrashGauges<uint64_t> gauges{
      .entries = own.entries, .dataBytes = own.dataBytes, .metadataBytes = own.metadataBytes};
  if (own.oldestNs == 0) return gauges;
  const uint64_t nowNs = std::max(trashTimeOf(parts_.choices.clock().now()), own.oldestNs);
  gauges.oldestSeconds = (nowNs - own.oldestNs) / kNanosecondsPerSecond;
  return gauges;
}

// A new leader must not report an empty trash.
kj::Promise<TrashTotals> TrashSpace::trashTotals() {
  if (figures.isActive() && !figures.hasCounted()) co_await figures.recount();
  co_return TrashTotals(figures.own());
}

}  // namespace trainfs::mds
