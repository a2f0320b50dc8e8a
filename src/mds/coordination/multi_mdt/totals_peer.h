// The requests about directory totals that the leader of one MDT sends to the leader of another
// (mdt_peer.capnp). A promise is rejected if the peer is unreachable or is not the leader.
#pragma once

#include <kj/async.h>

#include <vector>

#include "mds/state/model/command.h"
#include "trainfs/result.h"

namespace trainfs::mds {

struct ShareReceipt {
  bool isComplete = true;  // false: the range has more shares to erase; repeat the request
  uint64_t digest = 0;     // of all shares that the receiver has from the sender
};

inline constexpr size_t kAwaitedDirectoriesMax = 64;

struct TotalsStatus {
  bool isCounted = false;
  // The digests of the shares that it has sent, less those that it had received when the request
  // arrived. The sum for all MDTs is 0 if they have passed on all that they were sent.
  uint64_t balance = 0;
  // The directories that have yet to learn of a change on this MDT. kNoInode stands for
  // all directories.
  std::vector<InodeId> awaited = {};
};

class TotalsPeer {
 public:
  virtual ~TotalsPeer() noexcept(false) = default;

  // Logs nothing if there is neither a share nor a range.
  virtual kj::Promise<Result<ShareReceipt>> receiveTotals(ReceiveTotalsOp op) = 0;
  // Resolves when the MDT has passed up all earlier changes, and has begun to send its shares.
  // `verifies`: it also compares digests with the MDTs for which it has no change.
  virtual kj::Promise<TotalsStatus> totalsStatus(bool verifies) = 0;
};

}  // namespace trainfs::mds
