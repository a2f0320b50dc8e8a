// Everything of a serving MDS but its connections, wired together. Owned by the MDS event loop;
// shared by the RPC objects, so that a capability that outlives the server finds it stopped, not
// gone.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include "mds/base/statistics.h"
#include "mds/cluster/changelog_service.h"
#include "mds/cluster/choices.h"
#include "mds/cluster/cluster_map.h"
#include "mds/cluster/config_service.h"
#include "mds/cluster/lost_osts.h"
#include "mds/cluster/mdt_table.h"
#include "mds/cluster/own_commands.h"
#include "mds/cluster/reaper.h"
#include "mds/cluster/refused_targets.h"
#include "mds/cluster/truncations.h"
#include "mds/multi_mdt/coordinator.h"
#include "mds/multi_mdt/mdt_links.h"
#include "mds/multi_mdt/participant.h"
#include "mds/multi_mdt/quota_exchange.h"
#include "mds/policy/policy_parts.h"
#include "mds/replication/chain_service.h"
#include "mds/service/level_service.h"
#include "mds/service/operations.h"
#include "mds/session/ended_sessions.h"
#include "mds/session/glimpse.h"
#include "mds/session/lease_service.h"
#include "mds/session/lock_service.h"
#include "mds/session/names_in_flight.h"
#include "mds/session/session_service.h"
#include "mds/session/session_table.h"
#include "mds/session/size_recovery.h"

namespace trainfs::mds {

class AccessService;
struct ActivityState;
class DrainService;
class KeyService;
class ManagerService;
class MoveService;
class TierService;
class WritePauses;

class Core final : private kj::TaskSet::ErrorHandler {
 public:
  struct Parts {
    const Network& network;  // to other MDTs
    Store& store;
    Log& log;
    Statistics& statistics;
    std::function<std::vector<std::string>()> servers;  // of this MDT
  };
  // The statistics must stay until the end, the others until stop().
  Core(const Parts& parts, ServerOptions options);

  ~Core() noexcept(false);

  // Every call that came over RPC runs under this: after stop() it is rejected and touches nothing.
  // Its answer leaves when no other server can have answered anything that it does not know.
  kj::Promise<void> guard(kj::Promise<void> call) { return calls_.wrap(confirmed(kj::mv(call))); }
  // True if a reply that is complete now may leave without guard().
  bool isConfirmed() const { return !stopped_ && log_.isConfirmed(); }
  void requireServing() const;
  Store& store() { return store_; }
  kj::Timer& timer() { return timer_; }
  void stop();

 private:
  kj::Promise<void> confirmed(kj::Promise<void> call);
  void taskFailed(kj::Exception&& exception) override;
  void takeParameters();

  Store& store_;
  Log& log_;
  kj::Timer& timer_;
  kj::Own<kj::TaskSet> tasks_;
  const ServerOptions given_;
  ServerOptions options_;  // these, but for what is set for the whole cluster

 public:
  const ServerOptions& options = options_;
  const std::string fsname;
  const uint16_t mdtIndex;

  Statistics& statistics;
  OstTable osts;
  RefusedTargets refusedTargets;
  SessionTable sessions;
  LockService locks;
  LeaseService leases;
  Choices choices;
  OwnCommands commands;
  NamesInFlight names;
  Glimpse glimpse;
  Truncations truncations;
  SizeRecovery recovery;
  Reaper reaper;
  EndedSessions ended;
  ChangelogService changelog;
  MdtTable mdts;
  ConfigService config;
  LostOsts lostOsts;
  ChainService chainService;
  LevelService levels;
  QuotaExchange quotas;
  MdtLinks links;
  PromisedInodes promised;
  Coordinator coordinator;
  Participant participant;
  SessionService service;
  const std::unique_ptr<WritePauses> pauses;
  const std::unique_ptr<MoveService> moves;
  const std::unique_ptr<DrainService> drain;
  const std::unique_ptr<ManagerService> manager;
  const std::unique_ptr<TierService> tiers;
  const std::unique_ptr<AccessService> access;
  const std::unique_ptr<KeyService> keys;
  const std::unique_ptr<ActivityState> activity;
  Operations operations;

 private:
  PolicyParts policyParts();
  PeerMdt& peer(uint16_t mdt);

  kj::Canceler calls_;
  bool stopped_ = false;
};

}  // namespace trainfs::mds
