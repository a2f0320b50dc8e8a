#include "mds/maintenance/trash/mdt_relief.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "mds/base/options.h"
#include "mds/maintenance/trash/trash_victims.h"
#include "mds/readers/readers.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {

uint64_t MdtRelief::neededBytes() {
  const MdtNeed need = needOfMdt(parts_.options.space(), log_.storeFill());
  policy_.setStoreShort(need.isCritical);
  return need.bytes;
}

// Only the next checkpoint shows the pages that a purge has freed.
kj::Promise<void> MdtRelief::run() {
  for (;;) {
    co_await figures_.counted();
    const bool showsLastPurge = log_.storeFill().appliedCount >= purgedAtCount_;
    if (const uint64_t bytes = neededBytes(); bytes != 0 && showsLastPurge) co_await relieve(bytes);
  }
}

kj::Promise<void> MdtRelief::relieve(uint64_t bytes) {
  std::vector<TrashHolding> holdings;
  for (const auto& [uid, user] : figures_.census()->users)
    holdings.push_back({.uid = uid, .amount = user.usage.bytes, .purgeable = user.usage.bytes});
  std::map<uint32_t, std::string> cursors;  // by uid
  while (const auto victim = chooseTrashVictim(holdings, bytes, /*skipsBlocked=*/true)) {
    const auto page =
        co_await parts_.readers.scan([victim, from = cursors[victim->uid]](const View& view) {
          return planMdtPurge(view, victim->uid, from, victim->amount);
        });
    if (!co_await purger_.purgeEarly(page, "this MDT is short of space")) co_return;
    if (!page.actions.empty()) purgedAtCount_ = appliedCount(*parts_.store.snapshot());
    cursors[victim->uid] = page.next;
    bytes = std::min(bytes - std::min(bytes, page.storedBytes), neededBytes());
    TrashHolding& holding = *std::ranges::find(holdings, victim->uid, &TrashHolding::uid);
    holding.amount -= std::min(holding.amount, page.storedBytes);
    holding.purgeable = page.next.empty() ? 0 : holding.amount;
  }
}

}  // namespace trainfs::mds
