#include "mds/server/service/core.h"

#include <utility>

#include "mds/cluster/replication/chain_follower.h"
#include "mds/maintenance/buckets/bucket_service.h"
#include "mds/maintenance/policy/trash_policy.h"
#include "mds/maintenance/totals/totals_service.h"
#include "mds/maintenance/trash/trash_service.h"
#include "mds/maintenance/trash/trash_space.h"
#include "mds/maintenance/trees/snapshot_rules.h"
#include "mds/maintenance/trees/tree_service.h"
#include "mds/server/access/access_service.h"
#include "mds/server/activity/activity_state.h"
#include "mds/server/keys/key_service.h"
#include "mds/server/service/clock_vote.h"
#include "mds/server/service/grant_era_service.h"
#include "mds/server/service/relocation_services.h"
#include "mds/state/namespace/held_directories.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// The only replica of an MDT keeps serving with a damaged page. A service that takes all its work
// from the store can start over.
kj::Promise<void> runDespiteDamage(Leadership& leader, const char* name, auto& service) {
  for (;;) {
    try {
      co_return co_await service.run();
    } catch (const kj::Exception& exception) {
      if (!leader.store.damage().isFound() || leader.store.damage().stopsReplica()) throw;
      spdlog::error("{} has failed; retrying in a minute: {}", name, words(exception));
    }
    co_await leader.timer.afterDelay(60 * kj::SECONDS);
  }
}

}  // namespace

ClientState::ClientState(Leadership& leader, OstTable& osts)
    : locks(sessions),
      leases(leader.store, sessions, leader.timer, leader.options, leader.statistics,
             leader.tasks()) {}

MutationServices::MutationServices(Leadership& leader, OstTable& osts)
    : choices(*leader.store.snapshot(), osts, leader.options.wallClock),
      commands(leader.log, choices, leader.timer, leader.options, leader.tasks()) {}

UpkeepServices::UpkeepServices(Leadership& leader, OstTable& osts, LeaseService& leases,
                               MutationServices& mutations)
    : glimpse(osts, leader.timer, leader.options),
      truncations(leader.store, leader.log, mutations.choices, osts, leader.timer, leader.options,
                  leader.tasks()),
      recovery(leader.store, mutations.commands, leases, glimpse, truncations, leader.timer,
               leader.options),
      reaper(leader.store, mutations.commands, osts, mutations.choices.clock(), leader.timer,
             leader.options),
      ended(leader.store, mutations.commands, reaper, leader.timer, leader.options),
      changelog(leader.store, mutations.commands, mutations.choices, leader.timer, leader.options) {
}

ClusterServices::ClusterServices(Leadership& leader, OstTable& osts, SessionTable& sessions,
                                 OwnCommands& commands, const Network& network,
                                 const Servers& servers)
    : mdts(network, leader.store, commands, leader.options, servers),
      config(leader.store, commands, osts, mdts, leader.timer),
      lostOsts({leader.store, osts, config, leader.timer, leader.options, leader.readers}),
      ostCommits(leader.store, commands, osts, leader.timer),
      chains({leader.store, commands, osts, leader.timer, leader.options, leader.statistics}),
      levels({network, leader.store, commands, osts, sessions, mdts}) {}

CrossMdtServices::CrossMdtServices(Leadership& leader, ClientState& clients,
                                   MutationServices& mutations, Reaper& reaper, MdtTable& mdts,
                                   const Network& network)
    : quotas({leader.store, mutations.commands, mdts, leader.timer}, peerFinder(leader.mdtIndex)),
      links(network, mdts, leader.fsname, leader.options.silenceMax + leader.options.patience),
      coordinator({leader.store, leader.log, mutations.choices, mutations.commands,
                   clients.sessions, clients.leases, mutations.names, promised, mdts, leader.timer,
                   leader.options, leader.tasks()},
                  peerFinder(leader.mdtIndex)),
      participant({leader.store, mutations.choices, mutations.commands, clients.sessions,
                   clients.leases, mutations.names, promised, reaper, leader.timer},
                  peerFinder(leader.mdtIndex), [this](TransactionId transaction, uint16_t mdt) {
                    return coordinator.fate(transaction, mdt);
                  }) {}

std::function<PeerMdt&(uint16_t)> CrossMdtServices::peerFinder(uint16_t ownIndex) {
  return [this, ownIndex](uint16_t mdt) -> PeerMdt& {
    if (mdt == ownIndex) return participant;
    return links.to(mdt);
  };
}

TrashPeers CrossMdtServices::trashPeers() {
  return [this](uint16_t mdt) -> TrashPeer& { return links.trashOf(mdt); };
}

Core::Core(const Parts& parts, ServerOptions options)
    : leader(parts.store, parts.readers, parts.log, parts.network.timer, parts.statistics,
             std::move(options)),
      osts(*leader.store.snapshot(), leader.timer, leader.options),
      clients(leader, osts),
      mutations(leader, osts),
      upkeep(leader, osts, clients.leases, mutations),
      cluster(leader, osts, clients.sessions, mutations.commands, parts.network, parts.servers),
      crossMdt(leader, clients, mutations, upkeep.reaper, cluster.mdts, parts.network),
      service({leader.store, mutations.commands, osts, clients.sessions, mutations.names,
               clients.locks, clients.leases, upkeep.recovery, upkeep.reaper, upkeep.ended,
               leader.timer, leader.options, leader.tasks()}),
      relocation(std::make_unique<RelocationServices>(
          policyParts(),
          [this](auto session, const char* why) { service.evict(std::move(session), why); },
          [this](InodeId file) { return operations.sizeOf(file); })),
      access(std::make_unique<AccessService>(policyParts(), crossMdt.peerFinder(leader.mdtIndex))),
      grantEras(std::make_unique<GrantEraService>(policyParts(), *access)),
      keys(std::make_unique<KeyService>(policyParts(), *access)),
      activity(std::make_unique<ActivityState>(
          leader.timer.now(), systemRandom(),
          [this](uint64_t session) { return clients.sessions.find({session}) != nullptr; })),
      trashPolicy(std::make_unique<TrashPolicy>(policyParts(), crossMdt.trashPeers())),
      accessReports(leader.log, [this] { return mutations.choices.now(); }, leader.timer),
      operations(
          {leader.store,       leader.log,         mutations.choices,    osts,
           mutations.commands, clients.sessions,   clients.leases,       mutations.names,
           upkeep.glimpse,     upkeep.truncations, upkeep.recovery,      upkeep.reaper,
           cluster.mdts,       crossMdt.promised,  crossMdt.coordinator, crossMdt.participant,
           leader.statistics,  relocation->pauses, relocation->tiers,    clients.locks,
           leader.readers,     accessReports,      *trashPolicy}),
      trees(std::make_unique<TreeService>(policyParts(), leader.log, mutations.names,
                                          crossMdt.promised, *trashPolicy,
                                          [this] { operations.notePathChange(); })),
      totals(std::make_unique<TotalsService>(
          policyParts(), crossMdt.peerFinder(leader.mdtIndex),
          [this](uint16_t mdt) -> TotalsPeer& { return crossMdt.links.totalsOf(mdt); })),
      trash(std::make_unique<TrashService>(
          policyParts(),
          TrashService::Parts{leader.log, *trashPolicy, crossMdt.promised, crossMdt.coordinator,
                              upkeep.recovery},
          crossMdt.trashPeers())),
      trashSpace(std::make_unique<TrashSpace>(
          policyParts(), leader.log, *trashPolicy, leader.statistics.trash,
          [this](uint16_t mdt) -> TrashSpacePeer& { return crossMdt.links.trashSpaceOf(mdt); })),
      buckets(std::make_unique<BucketService>(policyParts(), mutations.names, crossMdt.promised,
                                              relocation->tiers, leader.statistics)) {
  connectServices();
  startTasks();
  crossMdt.coordinator.begin();
}

Core::~Core() noexcept(false) {
  stop();
}

PolicyParts Core::policyParts() {
  return {leader.store,   mutations.commands,   mutations.choices, osts,           cluster.config,
          cluster.chains, cluster.mdts,         clients.sessions,  clients.leases, upkeep.glimpse,
          upkeep.reaper,  crossMdt.participant, leader.timer,      leader.options, leader.tasks(),
          leader.readers};
}

void Core::connectServices() {
  crossMdt.participant.afterRevivals([this] { upkeep.recovery.kick(); });
  osts.setMdts(cluster.mdts.addresses());
  leader.setEvictAfter(osts.config().valueOf(kEvictAfter, 0));
  osts.onChange([this] {
    leader.setEvictAfter(osts.config().valueOf(kEvictAfter, 0));
    service.pushMap();
    grantEras->kick();
    trashSpace->figures.kick();
  });
  cluster.mdts.onChange([this] { osts.setMdts(cluster.mdts.addresses()); });
  cluster.mdts.besides([this](rpc::Mds::Client mdt0) {
    return cluster.config.follow(mdt0).exclusiveJoin(followChains(osts, mdt0));
  });
  clients.leases.onSilence([this](std::shared_ptr<Session> session, const char* why) {
    service.evict(std::move(session), why);
  });
  for (auto [session, directory] : heldDirectories(*leader.store.snapshot())) {
    if (!clients.sessions.find(session)) continue;
    clients.leases.holds().add(session, directory);
    clients.leases.holds().noteReserved(directory, {&DirectoryHolds::kAnyOwner, 1});
  }
  mutations.commands.decideTrashingBy([this](const Command& command) {
    return trashPolicy->decide(command.op, command.session, 0);
  });
  upkeep.truncations.onSizeToBeAsked([this] { upkeep.recovery.kick(); });
  relocation->drain.vacateTrashBy([this](uint32_t ost) { trashSpace->vacate(ost); });
}

void Core::startTasks() {
  auto& tasks = leader.tasks();
  tasks.add(mutations.commands.runInTime());
  tasks.add(service.run());
  tasks.add(clients.leases.run());
  tasks.add(runDespiteDamage(leader, "size recovery", upkeep.recovery));
  tasks.add(runDespiteDamage(leader, "the reaper", upkeep.reaper));
  tasks.add(runDespiteDamage(leader, "session clean-up", upkeep.ended));
  tasks.add(upkeep.changelog.run());
  tasks.add(cluster.levels.run());
  tasks.add(grantEras->run());
  tasks.add(runDespiteDamage(leader, "the record of OST commits", cluster.ostCommits));
  tasks.add(cluster.chains.run());
  tasks.add(cluster.mdts.run());
  tasks.add(crossMdt.participant.run());
  tasks.add(crossMdt.quotas.run());
  tasks.add(runDespiteDamage(leader, "the count of directory totals", *totals));
  tasks.add(runDespiteDamage(leader, "the expiry of the trash", trashSpace->expiry));
  tasks.add(runDespiteDamage(leader, "a purge for space on OSTs", trashSpace->osts));
  tasks.add(runDespiteDamage(leader, "a purge for space on the MDT", trashSpace->mdt));
  tasks.add(runDespiteDamage(leader, "a purge for the removal of an OST", *trashSpace));
  tasks.add(runDespiteDamage(leader, "the count of the trash", trashSpace->figures));
  tasks.add(buckets->tasks.runTicks());
  tasks.add(buckets->tasks.runPrefetches());
  tasks.add(buckets->tasks.runShardPrefetches());
  tasks.add(buckets->transfers.run());
  tasks.add(unchargeOldSnapshots(policyParts()));
  tasks.add(runClockVotes(mutations.choices.clock(), osts, leader.timer, leader.options));
}

void Core::stop() {
  if (leader.isStopped()) return;
  leader.stop();
  crossMdt.links.disconnect();
}

}  // namespace trainfs::mds
