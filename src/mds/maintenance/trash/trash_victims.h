// How much the trash must give up when a target is short of space, and who loses it. Pure. See
// "Expiry and space" in docs/design/trash.md.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "mds/base/trash_amount.h"
#include "mds/replica/log/store_fill.h"
#include "trainfs/base/space.h"

namespace trainfs::mds {

struct OstNeed {
  uint64_t amount = 0;  // 0: it is not short
  bool countsObjects = false;

  uint64_t partOf(const TrashAmount& held) const {
    return countsObjects ? held.objects : held.bytes;
  }
};
// What the OST lacks of its margin; bytes come before inodes. `space` is as the OST reports it.
// `isRefusing`: a write has just found no space there.
OstNeed needOfOst(const Space& space, bool isRefusing);

struct MdtNeed {
  uint64_t bytes = 0;
  bool isCritical = false;  // the trash must keep nothing new
};
MdtNeed needOfMdt(const Space& disk, const StoreFill& store);

// What one user's removals on one MDT take of the target, in the unit of its need.
struct TrashHolding {
  uint16_t mdt = 0;
  uint32_t uid = 0;
  uint64_t amount = 0;
  uint64_t purgeable = 0;  // the part that the MDT can destroy now
  uint64_t oldestNs = 0;
};
struct TrashVictim {
  uint16_t mdt = 0;
  uint32_t uid = 0;
  uint64_t amount = 0;  // not 0
  friend bool operator==(const TrashVictim&, const TrashVictim&) = default;
};

// The next purge: of the user who holds most on all MDTs together, on the MDT with that user's
// oldest entry. It ends at about the amount of the next user, so call this again afterwards. The
// order of `holdings` does not matter, so all MDTs choose alike.
// Nothing if none of that user's holdings is purgeable. With `skipsBlocked`, the next user then
// loses.
std::optional<TrashVictim> chooseTrashVictim(std::span<const TrashHolding> holdings,
                                             uint64_t needed, bool skipsBlocked);

}  // namespace trainfs::mds
