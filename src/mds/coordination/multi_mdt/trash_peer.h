// The requests about the trash that the leader of one MDT sends to the leader of another
// (mdt_peer.capnp). A promise is rejected if the peer is unreachable or is not the leader.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>

#include "mds/state/txn/trash_messages.h"
#include "trainfs/result.h"

namespace trainfs::mds {

class TrashPeer {
 public:
  virtual ~TrashPeer() noexcept(false) = default;

  // Goes on with a step. The caller has checked the way down to the frame.
  virtual kj::Promise<Result<TrashWalkResult>> walkTrash(TrashWalkPart part) = 0;
  virtual kj::Promise<KeptFacts> seeKept(InodeId inode) = 0;
  // The command has only purges.
  virtual kj::Promise<Status> purgeTrash(TrashOp op) = 0;
  // Whether removals bypass the trash below the entry with this hash in the directory. 0: any
  // entry.
  virtual kj::Promise<bool> bypassesTrash(InodeId directory, uint64_t hash) = 0;
};
using TrashPeers = std::function<TrashPeer&(uint16_t mdt)>;  // the other MDTs

}  // namespace trainfs::mds
