// Runs the steps through the trash: plans a round, fetches what it needs from other MDTs, recalls
// what it changes, and logs it. See Session.trashStep in mds.capnp. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/time.h>

#include <memory>
#include <string>

#include "mds.capnp.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/multi_mdt/coordinator.h"
#include "mds/coordination/multi_mdt/trash_peer.h"
#include "mds/coordination/sizes/size_recovery.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/policy/trash_policy.h"
#include "mds/maintenance/trash/trash_plan.h"
#include "mds/replica/log/log.h"

namespace trainfs::mds {

class TrashService final : public TrashPeer {
 public:
  struct Parts {
    Log& log;
    TrashPolicy& policy;
    PromisedInodes& promised;
    Coordinator& coordinator;
    SizeRecovery& recovery;
  };
  TrashService(const PolicyParts& parts, const Parts& more, TrashPeers trashPeers);

  using Call = capnp::CallContext<rpc::Session::TrashStepParams, rpc::Session::TrashStepResults>;
  kj::Promise<void> serve(std::shared_ptr<Session> session, Call call);

  kj::Promise<Result<TrashWalkResult>> walkTrash(TrashWalkPart part) override;
  kj::Promise<KeptFacts> seeKept(InodeId inode) override;
  kj::Promise<Status> purgeTrash(TrashOp op) override;
  kj::Promise<bool> bypassesTrash(InodeId directory, uint64_t hash) override {
    return more_.policy.bypasses(directory, hash);
  }

 private:
  // The state of one runWalk().
  struct Walk {
    TrashWalkPart part;
    LeaseService::Claim& claim;
    bool isForClient = false;  // and not for another MDT
    std::string firstCursor = part.request.cursor;
    TrashSurroundings surroundings = {};
    bool hasSecretCursor = false, needsTarget = false, isOver = false;

    bool mayEndEarly() const { return part.request.cursor != firstCursor && !hasSecretCursor; }
  };

  kj::Promise<Result<TrashPage>> step(TrashWalkPart part);
  kj::Promise<Result<InodeId>> findDestination(const TrashWalkPart& part);
  kj::Promise<Result<TrashWalkResult>> runWalk(TrashWalkPart part, bool isForClient);
  kj::Promise<Status> runRounds(Walk& walk);
  kj::Promise<void> awaitTurn();
  kj::Promise<Status> runRound(Walk& walk);
  kj::Promise<Status> commit(Walk& walk, TrashPlan& plan);
  kj::Promise<Status> commitJointly(Walk& walk, JointRestore joint);
  kj::Promise<Status> fetchWanted(Walk& walk, TrashPlan& plan);
  kj::Promise<Status> handOver(Walk& walk, TrashHandOver out);
  kj::Promise<Result<SeenPlace>> fetchPlace(PlaceId id);
  kj::Promise<void> awaitQuiet(InodeId inode);

  PolicyParts parts_;
  Parts more_;
  const TrashPeers trashPeers_;
  size_t steps_ = 0;
  kj::TimePoint lastPlanned_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::mds
