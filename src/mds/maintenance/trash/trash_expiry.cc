#include "mds/maintenance/trash/trash_expiry.h"

#include <algorithm>
#include <string>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/readers/readers.h"

namespace trainfs::mds {
namespace {

// Until it is this far behind, expiry pauses after each command for as long as that has taken.
constexpr uint64_t kExpiryLagMaxNs = 60 * uint64_t{kNanosecondsPerSecond};
constexpr kj::Duration kExpiryPauseMax = 100 * kj::MILLISECONDS;
constexpr size_t kLateExpiryCommands = 4;  // at once
// MDT0 may have turned the trash on, and have sent a record here, before this MDT learns of that.
constexpr kj::Duration kConfigLagMax = 3 * kj::SECONDS;

}  // namespace

// A missing configuration has version 0, and does not say that the trash is off. Neither does one
// that MDT0 may have replaced.
uint64_t TrashExpiry::expiryNs() const {
  const ClusterConfig& config = parts_.osts.config();
  if (const uint64_t keepNs = config.valueOf(kTrash, 0) * kNanosecondsPerSecond; keepNs != 0)
    return std::max(trashTimeOf(parts_.choices.clock().forExpiry()), keepNs) - keepNs;
  const auto mdt0 = parts_.mdts.others().find(0);
  const bool isCurrent = mdt0 == parts_.mdts.others().end() || mdt0->second.status.active;
  return config.version != 0 && isCurrent ? UINT64_MAX : 0;
}

// All users have the same limit in a pass, so no directory goes while entries below it stay.
kj::Promise<void> TrashExpiry::run() {
  for (;;) {
    co_await figures_.counted();
    const auto census = figures_.census();
    if (!census->hasRecords) continue;
    if (expiryNs() == UINT64_MAX && parts_.mdts.others().contains(0))
      co_await parts_.timer.afterDelay(kConfigLagMax);
    const uint64_t beforeNs = expiryNs();
    for (const auto& [uid, user] : census->users)
      if (user.oldestNs != 0 && user.oldestNs < beforeNs)
        co_await expireUser(uid, user.oldestNs, beforeNs);
  }
}

kj::Promise<void> TrashExpiry::expireUser(uint32_t uid, uint64_t oldestNs, uint64_t beforeNs) {
  for (std::string from;;) {
    const auto began = parts_.timer.now();
    const bool isLate = beforeNs - oldestNs > kExpiryLagMaxNs;
    const size_t actionsMax = kPurgesPerCommand * (isLate ? kLateExpiryCommands : 1);
    const auto page = co_await parts_.readers.scan(
        [=](const View& view) { return planExpiry(view, uid, from, beforeNs, actionsMax); });
    if (!page.actions.empty()) oldestNs = page.actions.back().removed.timeNs;
    if (oldestNs >= expiryNs()) co_return;  // the parameter has been raised
    if (!co_await purger_.expire(page) || page.next.empty()) co_return;
    from = page.next;
    if (!isLate)
      co_await parts_.timer.afterDelay(std::min(parts_.timer.now() - began, kExpiryPauseMax));
  }
}

}  // namespace trainfs::mds
