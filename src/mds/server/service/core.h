// The services of an MDT's leader, in groups by responsibility. A group refers only to the groups
// above it in the Core, so the order of the members is the order of dependency. Used only by the
// MDS event loop.
#pragma once

#include <memory>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/map/refused_targets.h"
#include "mds/cluster/placement/choices.h"
#include "mds/cluster/replication/chain_service.h"
#include "mds/cluster/services/changelog_service.h"
#include "mds/cluster/services/config_service.h"
#include "mds/cluster/services/lost_osts.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/ost_commits.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/cluster/services/truncations.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/locks/lock_service.h"
#include "mds/coordination/multi_mdt/coordinator.h"
#include "mds/coordination/multi_mdt/mdt_links.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/coordination/multi_mdt/quota_exchange.h"
#include "mds/coordination/sessions/ended_sessions.h"
#include "mds/coordination/sessions/names_in_flight.h"
#include "mds/coordination/sessions/session_service.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/coordination/sizes/glimpse.h"
#include "mds/coordination/sizes/size_recovery.h"
#include "mds/server/service/access_reports.h"
#include "mds/server/service/leadership.h"
#include "mds/server/service/level_service.h"
#include "mds/server/service/operations.h"

namespace trainfs::mds {

class AccessService;
struct ActivityState;
class BucketService;
class GrantEraService;
class KeyService;
struct PolicyParts;
struct RelocationServices;
class TotalsService;
class TrashPolicy;
class TrashService;
class TrashSpace;
class TreeService;

// The sessions of clients, and the locks and delegations that they hold.
struct ClientState {
  ClientState(Leadership& leader, OstTable& osts);

  SessionTable sessions;
  LockService locks;
  LeaseService leases;
};

// What a mutation passes through on its way to the log.
struct MutationServices {
  MutationServices(Leadership& leader, OstTable& osts);

  Choices choices;
  OwnCommands commands;
  NamesInFlight names;
};

// Work that follows mutations: sizes and objects on the OSTs, and records that have expired.
struct UpkeepServices {
  UpkeepServices(Leadership& leader, OstTable& osts, LeaseService& leases,
                 MutationServices& mutations);

  Glimpse glimpse;
  Truncations truncations;
  SizeRecovery recovery;
  Reaper reaper;
  EndedSessions ended;
  ChangelogService changelog;
};

// The targets, chains, configuration and feature level of the file system.
struct ClusterServices {
  using Servers = std::function<std::vector<std::string>()>;  // of this MDT
  ClusterServices(Leadership& leader, OstTable& osts, SessionTable& sessions, OwnCommands& commands,
                  const Network& network, const Servers& servers);

  RefusedTargets refusedTargets;
  MdtTable mdts;
  ConfigService config;
  LostOsts lostOsts;
  OstCommitTracker ostCommits;
  ChainService chains;
  LevelService levels;
};

// Transactions and quotas that span several MDTs.
class CrossMdtServices {
 public:
  CrossMdtServices(Leadership& leader, ClientState& clients, MutationServices& mutations,
                   Reaper& reaper, MdtTable& mdts, const Network& network);

  // Finds this MDT or another by its index.
  std::function<PeerMdt&(uint16_t)> peerFinder(uint16_t ownIndex);
  TrashPeers trashPeers();

  QuotaExchange quotas;
  MdtLinks links;
  PromisedInodes promised;
  Coordinator coordinator;
  Participant participant;
};

class Core final {
 public:
  struct Parts {
    const Network& network;  // to other MDTs
    Store& store;
    Readers& readers;
    Log& log;
    Statistics& statistics;
    ClusterServices::Servers servers;
  };
  // The statistics must stay until the end, the others until stop().
  Core(const Parts& parts, ServerOptions options);
  ~Core() noexcept(false);

  void stop();

  Leadership leader;
  OstTable osts;
  ClientState clients;
  MutationServices mutations;
  UpkeepServices upkeep;
  ClusterServices cluster;
  CrossMdtServices crossMdt;
  SessionService service;
  const std::unique_ptr<RelocationServices> relocation;
  const std::unique_ptr<AccessService> access;
  const std::unique_ptr<GrantEraService> grantEras;
  const std::unique_ptr<KeyService> keys;
  const std::unique_ptr<ActivityState> activity;
  const std::unique_ptr<TrashPolicy> trashPolicy;
  AccessReports accessReports;
  Operations operations;
  const std::unique_ptr<TreeService> trees;
  const std::unique_ptr<TotalsService> totals;
  const std::unique_ptr<TrashService> trash;
  const std::unique_ptr<TrashSpace> trashSpace;
  const std::unique_ptr<BucketService> buckets;

 private:
  PolicyParts policyParts();
  void connectServices();
  void startTasks();
};

inline LeadershipPtr leaderOf(const std::shared_ptr<Core>& core) {
  return {core, &core->leader};
}

}  // namespace trainfs::mds
