// The Session interface for a restricted key. It checks each call and passes it on to the ordinary
// server. A method that it does not override fails as unimplemented. Owned by the MDS event loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string_view>

#include "mds.capnp.h"
#include "mds/server/access/inquiry.h"
#include "mds/server/access/session_rights.h"
#include "mds/server/restricted/reply_filter.h"
#include "mds/server/service/core.h"

namespace trainfs::mds {

class RestrictedSession final : public rpc::Session::Server {
 public:
  RestrictedSession(const std::shared_ptr<Core>& core, std::shared_ptr<Session> session,
                    uint64_t attachment, kj::Own<rpc::Session::Server> ordinary);

  using AnyContext = capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer>;
  DispatchCallResult dispatchCall(uint64_t interface, uint16_t method, AnyContext context) override;

 protected:
  // These reveal no inode, or only undo what the session itself has done.
  kj::Promise<void> renew(RenewContext /*context*/) override { return forward(*arrived_); }
  kj::Promise<void> end(EndContext /*context*/) override { return forward(*arrived_); }
  kj::Promise<void> map(MapContext /*context*/) override { return forward(*arrived_); }
  kj::Promise<void> useChains(UseChainsContext /*context*/) override { return forward(*arrived_); }
  kj::Promise<void> unlock(UnlockContext context) override;
  kj::Promise<void> release(ReleaseContext context) override;
  kj::Promise<void> releaseMany(ReleaseManyContext context) override;

  // Operations checks these two, at the moment at which they go into the log.
  kj::Promise<void> execute(ExecuteContext context) override;
  kj::Promise<void> executeBatch(ExecuteBatchContext context) override;

  kj::Promise<void> lookup(LookupContext context) override;
  kj::Promise<void> getattr(GetattrContext context) override;
  kj::Promise<void> readdir(ReaddirContext context) override;
  kj::Promise<void> readlink(ReadlinkContext context) override;
  kj::Promise<void> getxattr(GetxattrContext context) override;
  kj::Promise<void> listxattr(ListxattrContext context) override;
  kj::Promise<void> statfs(StatfsContext context) override;
  kj::Promise<void> names(NamesContext context) override;
  kj::Promise<void> holdDirectory(HoldDirectoryContext context) override;
  kj::Promise<void> pinSnapshot(PinSnapshotContext context) override;
  kj::Promise<void> snapshotMounts(SnapshotMountsContext context) override;

  kj::Promise<void> open(OpenContext context) override;
  kj::Promise<void> read(ReadContext context) override;
  kj::Promise<void> instantiate(InstantiateContext context) override;
  kj::Promise<void> wrote(WroteContext context) override;
  kj::Promise<void> grew(GrewContext context) override;
  kj::Promise<void> bufferWrites(BufferWritesContext context) override;
  kj::Promise<void> lock(LockContext context) override;
  kj::Promise<void> testLock(TestLockContext context) override;
  kj::Promise<void> grant(GrantContext context) override;
  kj::Promise<void> revokeWriteGrants(RevokeWriteGrantsContext context) override;
  kj::Promise<void> reportHeat(ReportHeatContext context) override;
  kj::Promise<void> reportActivity(ReportActivityContext context) override;

  kj::Promise<void> beginMove(BeginMoveContext context) override;
  kj::Promise<void> continueMove(ContinueMoveContext context) override;
  kj::Promise<void> commitMove(CommitMoveContext context) override;
  kj::Promise<void> endMove(EndMoveContext context) override;
  kj::Promise<void> currentLayout(CurrentLayoutContext context) override;
  kj::Promise<void> extendLayout(ExtendLayoutContext context) override;
  kj::Promise<void> cloneFile(CloneFileContext context) override;
  kj::Promise<void> treeStep(TreeStepContext context) override;
  kj::Promise<void> trashStep(TrashStepContext context) override;
  kj::Promise<void> directoryTotals(DirectoryTotalsContext context) override;
  kj::Promise<void> restore(RestoreContext context) override;
  kj::Promise<void> bucketCall(BucketCallContext context) override;

 private:
  // Calls whose checks wait; further ones fail with OVERLOADED.
  static constexpr uint32_t kWaitingChecksMax = 2 * kSlotsPerSession;

  struct Arrival {
    uint64_t interface;
    uint16_t method;
    AnyContext context;
  };
  using Rule = std::function<Verdict(Inquiry&)>;
  struct Steps {
    std::string_view action;  // for the audit log
    InodeId inode;            // calls for one inode are passed on in the order of their arrival
    Rule rule;                // none: allowed
    std::function<void(int error)> refuse;
    std::function<void(ReplyFilter&)> finish = nullptr;          // only if the key needs grants
    std::function<kj::Promise<void>(Inquiry&)> serve = nullptr;  // in place of the ordinary server
    bool isRead = false;     // it changes nothing, so it may be overtaken and repeated
    bool loadsPath = false;  // before the check, without losing its place among the inode's calls
  };

  static std::function<void(int)> setError(auto context) {
    return [context](int error) mutable { context.getResults().setError(error); };
  }
  static std::function<void(ReplyFilter&)> completeNode(auto context) {
    return [context](ReplyFilter& filter) mutable {
      if (context.getResults().hasNode()) filter.complete(context.getResults().getNode());
    };
  }
  static Rule reachable(InodeId inode);
  static Rule mayEnter(InodeId directory);
  static Rule dataAllows(InodeId inode, uint8_t wanted);

  void requireLive() const;
  kj::Promise<void> forward(const Arrival& arrival);
  kj::Promise<void> check(Steps steps);
  kj::Promise<void> checkRead(Steps steps);
  kj::Promise<void> run(Arrival arrival, Steps steps);
  kj::Promise<void> wait(Inquiry& inquiry);
  kj::Promise<void> loadPath(InodeId inode);
  // Runs the rule for each of `count` items, until all are decided.
  kj::Promise<void> decideEach(Inquiry& inquiry, size_t count, std::function<Verdict(size_t)> rule);
  bool needsGrants() const { return rights_->principal().key().needsGrants(); }
  bool mayHold(InodeId inode) const;

  kj::Promise<void> serveOpen(Arrival arrival, InodeId inode);
  kj::Promise<void> lookupParent(LookupContext context);
  kj::Promise<void> serveNames(Inquiry& inquiry, NamesContext context);
  kj::Promise<void> serveGrants(Inquiry& inquiry, GrantContext context);
  kj::Promise<void> serveHeat(Inquiry& inquiry, ReportHeatContext context);
  kj::Promise<void> serveLossNotices(Inquiry& inquiry, activity::LossNotices notices);
  kj::Promise<void> checkMoveCall(std::string_view action, InodeId inode, uint64_t token,
                                  std::function<void(int)> refuse,
                                  std::function<void(ReplyFilter&)> finish = nullptr);

  const LeadershipPtr leader_;
  Operations& operations_;
  LockService& locks_;
  TierService& tiers_;
  DirectoryHolds& holds_;
  std::shared_ptr<Session> session_;
  const uint64_t attachment_;
  kj::Own<rpc::Session::Server> ordinary_;
  std::shared_ptr<SessionRights> rights_;
  std::optional<Arrival> arrived_;  // valid only during dispatchCall()
  NamesInFlight queues_;
  uint32_t waitingChecks_ = 0;
  std::multiset<InodeId> opening_;  // allowed, and not answered yet
};

}  // namespace trainfs::mds
