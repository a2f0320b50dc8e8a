// The requests that the leader of one MDT sends to the leader of another (mdt_peer.capnp). An MDT
// uses the same interface for its own part of a transaction. A promise is rejected if the peer is
// unreachable or is not the leader.
#pragma once

#include <kj/async.h>

#include <string>
#include <vector>

#include "mds/state/txn/peer_mdt.h"

namespace trainfs::mds {

class PeerMdt {
 public:
  virtual ~PeerMdt() noexcept(false) = default;

  // Used to plan a transaction. kPlanAnew (parts.h): another transaction is about to modify it.
  virtual kj::Promise<Result<SeenName>> seeName(InodeId directory, std::string name) = 0;
  virtual kj::Promise<Result<SeenInode>> seeInode(InodeId inode) = 0;
  virtual kj::Promise<Result<SeenNames>> seeNames(InodeId directory, uint64_t first,
                                                  uint64_t end) = 0;
  virtual kj::Promise<Result<Ascent>> ascend(InodeId directory, InodeId wanted) = 0;
  virtual kj::Promise<Result<Way>> path(NamePlace at, InodeId root) = 0;  // from the root
  virtual kj::Promise<InodeId> newInode() = 0;

  // Before a client renames a directory of this MDT. EIO, once: the tree may lack changes of
  // another client. kPlanAnew: holds in the tree have yet to be returned.
  virtual kj::Promise<Status> checkRename(InodeId directory, SessionId by,
                                          std::string clientName) = 0;

  // Used by fsck. Returns the entries that the directory or the inode does not have.
  virtual kj::Promise<std::vector<NamedInode>> unknownOf(std::vector<NamedInode> names) = 0;

  // Used by the coordinator of a transaction.
  virtual kj::Promise<Status> prepare(TransactionId transaction, Parts parts) = 0;
  virtual kj::Promise<void> settle(TransactionId transaction, bool decided) = 0;
  // Asks the coordinator for the outcome of a transaction that `mdt` has prepared.
  virtual kj::Promise<Fate> fate(TransactionId transaction, uint16_t mdt) = 0;

  // Quota limits apply to all MDTs together. Returns the owners that have a limit on this MDT, with
  // their usage there, starting at `first`: at most kQuotasAtOnce.
  virtual kj::Promise<Quotas> limitedQuotas(QuotaOwner first) = 0;
};

}  // namespace trainfs::mds
