// Counts directory totals, passes their changes up in the background, and answers requests for
// them. See docs/design/totals.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <vector>

#include "mds.capnp.h"
#include "mds/base/condition.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/maintenance/totals/share_sender.h"

namespace trainfs::mds {

class TotalsService final : public TotalsPeer {
 public:
  // `mdts` finds any MDT, and `others` any but this one.
  TotalsService(const PolicyParts& parts, Participant::Peers mdts,
                const ShareSender::Peers& others);

  kj::Promise<void> run();  // as long as the server does

  using Call =
      capnp::CallContext<rpc::Session::DirectoryTotalsParams, rpc::Session::DirectoryTotalsResults>;
  kj::Promise<void> serve(std::shared_ptr<Session> session, Call call);

  kj::Promise<Result<ShareReceipt>> receiveTotals(ReceiveTotalsOp op) override;
  kj::Promise<TotalsStatus> totalsStatus(bool verifies) override;

 private:
  enum class Progress : uint8_t { kUncounted, kBehind, kCurrent };

  // Resolves to false if a directory that was marked at its start may not be passed up yet.
  kj::Promise<bool> sweep();
  kj::Promise<void> awaitSweep();
  void wake();

  Result<TotalsReport> read(InodeId directory, uint32_t uid) const;
  kj::Promise<Progress> catchUp(InodeId directory);
  kj::Promise<kj::Array<TotalsStatus>> statusOfAll(bool verifies);
  // Also true if that cannot be told.
  kj::Promise<bool> hasAnyBelow(InodeId top, std::set<InodeId> directories);

  PolicyParts parts_;
  const Participant::Peers mdts_;
  const ShareSender::Peers others_;
  const uint16_t mdt_;
  ShareSender sender_;
  uint64_t lastBegun_ = 0, lastCompleted_ = 0;  // numbers of sweeps
  bool isWanted_ = false;                       // another sweep, without the usual pause
  Condition wanted_, completed_;
};

}  // namespace trainfs::mds
