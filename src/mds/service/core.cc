#include "mds/service/core.h"

#include <cstdlib>
#include <utility>

#include "mds/access/access_service.h"
#include "mds/activity/activity_state.h"
#include "mds/drain/drain_service.h"
#include "mds/keys/key_service.h"
#include "mds/manager/manager_service.h"
#include "mds/namespace/held_directories.h"
#include "mds/namespace/quota.h"
#include "mds/relocation/move_service.h"
#include "mds/relocation/write_pauses.h"
#include "mds/replication/chain_follower.h"
#include "mds/service/clock_vote.h"
#include "mds/tiers/tier_service.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

Core::Core(const Parts& parts, ServerOptions given)
    : store_(parts.store),
      log_(parts.log),
      timer_(parts.network.timer),
      tasks_(kj::heap<kj::TaskSet>(static_cast<kj::TaskSet::ErrorHandler&>(*this))),
      given_(std::move(given)),
      options_(given_),
      fsname(mds::fsname(*store_.snapshot())),
      mdtIndex(mds::mdtIndex(*store_.snapshot())),
      statistics(parts.statistics),
      osts(*store_.snapshot(), timer_, options),
      locks(sessions),
      leases(sessions, osts, timer_, options, statistics, *tasks_),
      choices(*store_.snapshot(), osts, options.wallClock),
      commands(log_, choices, timer_, options, *tasks_),
      glimpse(osts, timer_, options),
      truncations(store_, log_, choices, osts, timer_, options, *tasks_),
      recovery(store_, commands, glimpse, truncations, timer_, options),
      reaper(store_, commands, osts, choices.clock(), timer_, options),
      ended(store_, commands, reaper, timer_, options),
      changelog(store_, commands, choices, timer_, options),
      mdts(parts.network, store_, commands, options, parts.servers),
      config(store_, commands, osts, mdts, timer_),
      lostOsts({store_, osts, config, timer_, options}),
      chainService({store_, commands, osts, timer_, options, statistics}),
      levels({parts.network, store_, commands, osts, sessions, mdts}),
      quotas({store_, commands, mdts, timer_},
             [this](uint16_t mdt) -> PeerMdt& { return peer(mdt); }),
      links(parts.network, mdts, fsname, options.silenceMax + options.patience),
      coordinator({store_, log_, choices, commands, sessions, leases, names, promised, mdts, timer_,
                   options, *tasks_},
                  [this](uint16_t mdt) -> PeerMdt& { return peer(mdt); }),
      participant(
          {store_, choices, commands, sessions, leases, names, promised, reaper, timer_},
          [this](uint16_t mdt) -> PeerMdt& { return peer(mdt); },
          [this](TransactionId transaction, uint16_t mdt) {
            return coordinator.fate(transaction, mdt);
          }),
      service({store_, commands, osts, sessions, names, locks, leases, recovery, reaper, ended,
               timer_, options, *tasks_}),
      pauses(std::make_unique<WritePauses>(policyParts(),
                                           [this](auto session, const char* why) {
                                             service.evict(std::move(session), why);
                                           })),
      moves(std::make_unique<MoveService>(policyParts(), *pauses,
                                          [this](InodeId file) { return operations.sizeOf(file); })),
      drain(std::make_unique<DrainService>(policyParts())),
      manager(std::make_unique<ManagerService>(policyParts())),
      tiers(std::make_unique<TierService>(policyParts())),
      access(std::make_unique<AccessService>(
          policyParts(), [this](uint16_t mdt) -> PeerMdt& { return peer(mdt); })),
      keys(std::make_unique<KeyService>(policyParts(), *access)),
      activity(std::make_unique<ActivityState>(
          timer_.now(), systemRandom(),
          [this](uint64_t session) { return sessions.find({session}) != nullptr; })),
      operations({store_, log_, choices, osts, commands, sessions, leases, names, glimpse,
                  truncations, recovery, reaper, mdts, promised, coordinator, participant,
                  statistics, *pauses, *tiers, locks}) {
  osts.setMdts(mdts.addresses());
  takeParameters();
  osts.onChange([this] {
    takeParameters();
    service.pushMap();
  });
  mdts.onChange([this] { osts.setMdts(mdts.addresses()); });
  mdts.besides([this](rpc::Mds::Client mdt0) {
    return config.follow(mdt0).exclusiveJoin(followChains(osts, mdt0));
  });
  leases.onSilence([this](std::shared_ptr<Session> session, const char* why) {
    service.evict(std::move(session), why);
  });
  for (auto [session, directory] : heldDirectories(*store_.snapshot()))
    if (sessions.find(session)) leases.holds().add(session, directory);
  truncations.onSizeToBeAsked([this] { recovery.kick(); });
  tasks_->add(commands.runInTime());
  tasks_->add(service.run());
  tasks_->add(leases.run());
  tasks_->add(recovery.run());
  tasks_->add(reaper.run());
  tasks_->add(ended.run());
  tasks_->add(changelog.run());
  tasks_->add(levels.run());
  tasks_->add(chainService.run());
  tasks_->add(mdts.run());
  tasks_->add(participant.run());
  tasks_->add(quotas.run());
  tasks_->add(runClockVotes(choices.clock(), osts, timer_, options));
  coordinator.begin();
}

Core::~Core() noexcept(false) {
  stop();
}

PolicyParts Core::policyParts() {
  return {store_, commands, choices, osts,   config,      chainService, mdts,    sessions,
          leases, glimpse,  reaper,  participant, timer_, options,      *tasks_};
}

void Core::takeParameters() {
  auto seconds = osts.config().valueOf(kEvictAfter, 0);
  options_.silenceMax = given_.silenceMax;
  if (seconds != 0) options_.silenceMax = seconds * kj::SECONDS;
}

PeerMdt& Core::peer(uint16_t mdt) {
  if (mdt == mdtIndex) return participant;
  return links.to(mdt);
}

void Core::requireServing() const {
  if (stopped_) kj::throwFatalException(KJ_EXCEPTION(DISCONNECTED, "this server is stopping"));
}

kj::Promise<void> Core::confirmed(kj::Promise<void> call) {
  co_await call;
  if (!log_.isConfirmed()) co_await log_.confirm();
}

void Core::stop() {
  if (std::exchange(stopped_, true)) return;
  calls_.cancel(KJ_EXCEPTION(DISCONNECTED, "this server is stopping"));
  tasks_ = nullptr;
  links.disconnect();
}

// The loops and the endings of sessions catch what they expect. What comes here is a damaged record
// or a bug, and a server without its reaper or its watch over terms would be wrong slowly. Or
// another server leads, and this core is about to be stopped.
void Core::taskFailed(kj::Exception&& exception) {
  if (!log_.isServing()) return;
  spdlog::critical("a background task failed, stopping: {}", kj::str(exception).cStr());
  std::abort();
}

}  // namespace trainfs::mds
