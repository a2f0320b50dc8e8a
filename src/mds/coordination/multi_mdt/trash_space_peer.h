// The requests about the size of the trash that the leader of one MDT sends to the leader of
// another (mdt_peer.capnp). A promise is rejected if the peer is unreachable or is not the leader.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "mds/base/trash_amount.h"

namespace trainfs::mds {

inline constexpr size_t kShortOstsAtOnce = 256, kTrashSharesPerOstMax = 256;

// Times are nanoseconds since 1970; 0: none.
struct TrashTotals {
  uint64_t entries = 0;
  uint64_t dataBytes = 0;      // on the OSTs, in all copies
  uint64_t metadataBytes = 0;  // on the MDT
  uint64_t oldestNs = 0;
  uint64_t purgedEarlyNs = 0;  // when this leader last purged for lack of space
  std::vector<std::pair<uint32_t, TrashAmount>> osts;
};

// What one user's removals on one MDT take on one OST.
struct TrashShare {
  uint32_t ost = 0, uid = 0;
  TrashAmount held;
  TrashAmount purgeable;  // the part that the MDT can destroy now
  uint64_t oldestNs = 0;  // roughly
};
struct TrashShares {
  std::vector<TrashShare> shares;  // of the users who hold most
  std::vector<uint32_t> settling;  // OSTs whose free space does not show the last purge yet
};

class TrashSpacePeer {
 public:
  virtual ~TrashSpacePeer() noexcept(false) = default;

  // As last counted.
  virtual kj::Promise<TrashTotals> trashTotals() = 0;
  // As they are after the MDT has destroyed its garbage. At most kShortOstsAtOnce OSTs.
  virtual kj::Promise<TrashShares> trashShares(std::vector<uint32_t> osts) = 0;
};
using TrashSpacePeers = std::function<TrashSpacePeer&(uint16_t mdt)>;  // the other MDTs

// The decoders throw kj::Exception for a malformed message.
std::string encodeTrashTotals(const TrashTotals& totals);
TrashTotals decodeTrashTotals(std::string_view bytes);
std::string encodeTrashShares(const TrashShares& shares);
TrashShares decodeTrashShares(std::string_view bytes);

}  // namespace trainfs::mds
