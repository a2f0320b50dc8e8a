// Takes over the sizes of files whose writer went without a last report. Such files carry the write
// mark of kMdsItself, which survives restarts; as long as they have it, every question about them
// is a glimpse. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <unordered_map>
#include <unordered_set>

#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/truncations.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/sizes/glimpse.h"
#include "mds/state/store/store.h"
#include "striping/size_rule.h"

namespace trainfs::mds {

// Files asked about at the same time.
inline constexpr size_t kRecoveriesAtOnce = 16;

class SizeRecovery {
 public:
  SizeRecovery(Store& store, OwnCommands& commands, LeaseService& leases, Glimpse& glimpse,
               Truncations& truncations, kj::Timer& timer, const ServerOptions& options);

  // Hands all files that the session has marked over to kMdsItself: durable when it resolves.
  kj::Promise<void> takeOver(const Session& writer);
  kj::Promise<void> takeOver(const Session& writer, std::vector<InodeId> files);

  // Call it in the turn of the event loop in which a client's report enters the log.
  void noteReport(const ReportOp& report);
  // There are files with the mark of kMdsItself.
  void kick();

  // Runs as long as the server does.
  kj::Promise<void> run();
  bool pending() const { return pending_; }

 private:
  kj::Promise<void> recall(InodeId inode);
  kj::Promise<bool> recover(InodeId inode);
  ReportOp resultOf(const Node& asked, const FileTruth& truth) const;

  Store& store_;
  OwnCommands& commands_;
  LeaseService& leases_;
  Glimpse& glimpse_;
  Truncations& truncations_;
  kj::Timer& timer_;
  const kj::Duration retryDelay_;
  bool pending_ = true;  // until run() has looked
  Condition work_;
  // A failover or a lost connection can lose the release of a file. Its mark then remains although
  // clients cache it again. The mark of kMdsItself prevents new delegations, so one recall will do.
  std::unordered_set<InodeId> mayBeCached_;
  bool hasInherited_ = false;  // the marks that an earlier leader has left
  std::unordered_map<InodeId, striping::RecoveryAttempt> attempts_;  // at most kRecoveriesAtOnce
};

}  // namespace trainfs::mds
