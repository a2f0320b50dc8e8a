#include "mds/served_mdt.h"

#include <kj/debug.h>
#include <kj/timer.h>
#include <sched.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <random>
#include <utility>

#include "auth/keyring.h"
#include "mds/replica/log/journal_writer.h"
#include "mds/replica/net/listener.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/replica_links.h"
#include "mds/replica/raft/store_copy.h"
#include "mds/replica/raft/store_repair.h"
#include "mds/server/keys/keyring_sync.h"
#include "mds/server/rpc/damaged_server.h"
#include "mds/server/rpc/server.h"
#include "mds/state/namespace/namespace.h"
#include "process/disk_monitor.h"
#include "process/host_counters.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/process/mgs_nodes.h"
#include "trainfs/process/server_process.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::mds {
namespace {

// Goes on while the machine is suspended.
class BootClock final : public kj::MonotonicClock {
 public:
  kj::TimePoint now() const override {
    timespec time{};
    clock_gettime(CLOCK_BOOTTIME, &time);
    return kj::origin<kj::TimePoint>() + time.tv_sec * kj::SECONDS + time.tv_nsec * kj::NANOSECONDS;
  }
};

void warnIfUnreachable(const MdtConfig& mdt, const Member& self) {
  HostPort advertised;
  parseHostPort(self.address, kDefaultMdsPort, advertised);
  if (isAnyHost(mdt.listen.host) && isLoopbackHost(advertised.host))
    spdlog::warn(
        "this server listens on all addresses but advertises the loopback address {}, which other "
        "nodes cannot reach; set --advertise to a name or address of this node",
        self.address);
  if (mdt.server.keyring->credential()) return;
  if (mdt.server.keyring->policy()->mode != auth::Mode::kOff)
    spdlog::warn("the file system uses keys, but this server has none; install a server key as {}",
                 mdt.server.keyring->file());
  else if (!isLoopbackHost(mdt.listen.host))
    spdlog::warn(
        "authentication is off, so root on every node that reaches {} can read and change all "
        "files; see tfs-auth(1)",
        hostPortText(mdt.listen));
  if (!mayBindReservedPort())
    spdlog::warn(
        "this server may not use a port below 1024, so it cannot work with replicas or other MDTs; "
        "give it a key, or run it with the capability CAP_NET_BIND_SERVICE");
}

// A follower first connects to the other followers in an election, which must not wait for a name
// server.
kj::Promise<void> prefetchReplicaNames(Replica& replica, kj::Timer& timer) {
  for (;;) {
    std::vector<std::string> addresses;
    for (auto& member : replica.members()) addresses.push_back(member.address);
    if (addresses.size() > 1) prefetchServers(addresses);
    co_await timer.afterDelay(1 * kj::SECONDS);
  }
}

// A leader with a hung disk still sends heartbeats, but answers no mutation. It is not elected
// again, because it cannot store its vote.
kj::Promise<void> yieldWhileDiskFails(Replica& replica, ReplicaId self, kj::Timer& timer,
                                      std::string directory) {
  constexpr std::chrono::seconds kDiskTimeout{8};
  DiskMonitor monitor(directory + "/mdt", kDiskTimeout);
  for (std::string logged;;) {
    co_await timer.afterDelay(DiskMonitor::kPollInterval.count() * kj::MILLISECONDS);
    const DiskVerdict verdict = monitor.poll(replica.appliedIndex());
    const std::string& fault = verdict.fault;
    if (std::exchange(logged, fault) != fault)
      spdlog::warn("the disk of {} {}{}", directory, fault.empty() ? "works again" : "has failed: ",
                   fault);
    const auto leader = replica.leader();
    if (verdict.failsNow && leader && leader->id == self && replica.handOver(0))
      spdlog::warn("asking another replica to lead, because this one's disk has failed");
  }
}

// One CPU is left for the event loop. It could not encode the results of more threads.
size_t readerThreadCount() {
  constexpr int kThreadsMax = 8;
  cpu_set_t cpus;
  if (sched_getaffinity(0, sizeof cpus, &cpus) != 0) return kThreadsMax;
  return std::clamp(CPU_COUNT(&cpus) - 1, 1, kThreadsMax);
}

ServerOptions serverOptions(const MdtConfig& mdt) {
  auto options = mdt.server;
  options.mgsNodes = MgsNodes(mdt.directory, mdt.target).all();
  options.targetUuid = mdt.target.uuid;
  options.address = hostPortText(mdt.listen);
  options.space = [directory = mdt.directory] { return spaceOfMdt(directory); };
  options.disk = [directory = mdt.directory] { return readDiskCounters(directory); };
  return options;
}

// How long the end of a server may wait for another one to lead: for an election.
constexpr kj::Duration kHandOverMax = 1 * kj::SECONDS, kLookForLeader = 10 * kj::MILLISECONDS;

}  // namespace

Member replicaOf(const MdtConfig& mdt) {
  HostPort at = mdt.listen;
  if (!mdt.advertise.empty()) at.host = mdt.advertise;
  if (isAnyHost(at.host)) at.host = ownHostName();
  auto& uuid = mdt.target.uuid;
  return {.id = std::stoull(uuid.substr(0, 8) + uuid.substr(9, 4), nullptr, 16) + 1,
          .address = hostPortText(at)};
}

Space spaceOfMdt(const std::string& directory) {
  auto space = spaceOf(directory);
  if (!space) return {};
  space->freeFiles = space->availableBytes / kBytesPerInode;
  return *space;
}

std::unique_ptr<Journal> openJournal(const MdtConfig& mdt) {
  adoptCopy(mdt.directory);
  auto journal = Journal::open(mdt.directory + "/mdt", mdt.journal, replicaOf(mdt));
  auto view = journal->store().snapshot();
  KJ_REQUIRE(fsname(*view) == mdt.target.fsname && mdtIndex(*view) == mdt.target.index,
             "the metadata store belongs to another target", mdt.target.fsname, mdt.target.index);
  return journal;
}

std::unique_ptr<Journal> openJournalUnlessDamaged(MdtConfig& mdt) {
  const auto directory = mdt.directory + "/mdt";
  try {
    auto journal = openJournal(mdt);
    // What the server reads before its replica runs.
    auth::Keyring keyring(nullptr);
    syncKeyring(*journal->store().snapshot(), keyring);
    fileSystemUuid(*journal->store().snapshot());
    return journal;
  } catch (const Corruption& corruption) {
    if (!loadReplicaGroup(directory) || hasReplicaMark(directory, ReplicaMark::kForked)) throw;
    mdt.damage = words(corruption);
  }
  spdlog::error("{} is damaged: {}", mdt.directory, mdt.damage);
  if (!hasReplicaMark(directory, ReplicaMark::kDamaged))
    setReplicaMark(directory, ReplicaMark::kIncomplete, true);  // it may be the log or the vote
  return nullptr;
}

ServedMdt::ServedMdt(kj::AsyncIoContext& io, MdtConfig mdt, Statistics& statistics,
                     TellRole tellRole)
    : io_(io), mdt_(std::move(mdt)), statistics_(statistics), tellRole_(std::move(tellRole)) {
  mdt_.server.pollInput = [this] {
    probe_.ring();
    return probe_.wait();
  };
  mdt_.server.readerThreads = readerThreadCount();
  mdt_.server.lastPoll = [this] { return io_.provider->getTimer().now(); };
  auto& at = mdt_.listen;
  listener_ = listenAt(*io_.lowLevelProvider, at);
  at.port = static_cast<uint16_t>(listener_->getPort());
  identity_ = {replicaOf(mdt_), mdt_.target.fsname, static_cast<uint16_t>(mdt_.target.index),
               mdt_.server.identity};
  warnIfUnreachable(mdt_, identity_.self);
}

void ServedMdt::run(std::unique_ptr<Journal> journal, kj::Promise<void> stop) {
  auto stopped = stop.fork();
  for (;; journal = openJournalUnlessDamaged(mdt_)) {
    if (journal != nullptr && hasReplicaMark(journal->directory(), ReplicaMark::kDamaged))
      mdt_.damage = "its store was found corrupt before the last restart";
    try {
      if (mdt_.damage.empty() && !serve(*journal, stopped.addBranch())) return;
    } catch (const Corruption& corruption) {
      mdt_.damage = words(corruption);
    }
    journal.reset();
    if (!mdt_.damage.empty() && !repair(stopped.addBranch())) return;
    mdt_.damage.clear();
  }
}

// False: the process is to end.
bool ServedMdt::repair(kj::Promise<void> stop) {
  const auto directory = mdt_.directory + "/mdt";
  const auto group = loadReplicaGroup(directory);
  KJ_REQUIRE(group.has_value() && !hasReplicaMark(directory, ReplicaMark::kForked),
             "this replica is damaged, and no other can replace it", mdt_.damage);
  StoreRepair repair(network_, identity_, mdt_.directory, mdt_.journal, *group);
  auto condition = [&] {
    std::error_code missing;
    const uint64_t bytes = std::filesystem::file_size(directory + "/data.mdb", missing);
    return ReplicaCondition{.fault = ReplicaFault::kDamaged,
                            .detail = mdt_.damage + "; " + repair.progress(),
                            .storeBytes = missing ? 0 : bytes,
                            .availableBytes = spaceOfMdt(mdt_.directory).availableBytes};
  };
  DamagedServer server({network_, *listener_, identity_, group->members, condition}, mdt_.server,
                       statistics_);
  tellRole(false);
  return stop.then([] { return false; })
      .exclusiveJoin(repair.run().then([] { return true; }))
      .wait(io_.waitScope);
}

// Until the process is to end. True: or the replica is damaged, or has copied another's store.
bool ServedMdt::serve(Journal& journal, kj::Promise<void> stop) {
  const BootClock clock;
  // The replica's first messages already need the identity.
  identity_.keeper->open(*journal.store().snapshot(), journal.vote().term);
  if (auto own = identity_.keeper->own(); !own.uuid.empty())
    spdlog::info("the file system's UUID is {}, and this MDT's generation is {}", own.uuid,
                 own.generation);
  JournalWriter writer(journal, io_.unixEventPort, &statistics_.storage);
  ReplicaLinks others(network_, identity_);
  const std::chrono::milliseconds startWait((startWaitEnd_ - timer_.now()) / kj::MILLISECONDS);
  Replica replica(writer, others, network_.timer, clock,
                  {.self = identity_.self, .electionFactorMax = 4, .seed = std::random_device{}(),
                   .startWait = startWait});
  Server server({network_, *listener_, journal.store(), replica, identity_.self, statistics_},
                serverOptions(mdt_));
  auto prefetching = prefetchReplicaNames(replica, network_.timer).eagerlyEvaluate(nullptr);
  auto watchingDisk =
      yieldWhileDiskFails(replica, identity_.self.id, network_.timer, mdt_.directory)
          .eagerlyEvaluate(nullptr);
  auto end = stop.then([] { return false; })
                 .exclusiveJoin(copyWhenNeeded(replica, journal).then([] { return true; }))
                 .exclusiveJoin(tellRoles(replica).then([] { return false; }));
  bool again = end.wait(io_.waitScope);
  if (!again || replica.isDamaged()) handOver(replica, others).wait(io_.waitScope);
  if (replica.isDamaged()) {
    writer.setMark(ReplicaMark::kDamaged, true);
    if (!replica.copyFrom()) mdt_.damage = replica.condition().detail;
  }
  server.stop();  // the log makes durable and applies what it has, and goes
  return again;
}

// What needs one takes no part any more. If it cannot be had, the store stays as it is, and the
// others say again what it lacks.
kj::Promise<void> ServedMdt::copyWhenNeeded(Replica& replica, Journal& journal) {
  while (!replica.copyFrom() && !replica.isDamaged()) co_await replica.changed();
  if (!replica.copyFrom()) co_return;
  Member source = *replica.copyFrom();
  spdlog::info("copying the metadata of the replica at {}", source.address);
  try {
    co_await copyStore(network_, identity_, source, mdt_.directory, mdt_.journal.store,
                       journal.vote());
  } catch (const kj::Exception& exception) {
    spdlog::warn("cannot copy the metadata from the replica at {}: {}", source.address,
                 words(exception));
  }
}

void ServedMdt::tellRole(bool leads) {
  auto role = fmt::format("{} {} on {}", leads ? "serving" : "standing by for",
                          targetName(mdt_.target), hostPortText(mdt_.listen));
  spdlog::info("{}", role);
  tellRole_(std::move(role));
}

// Whoever waits for this server may go on as soon as it does its part.
kj::Promise<void> ServedMdt::tellRoles(Replica& replica) {
  while (replica.members().size() == 1 && !replica.isServing()) co_await replica.changed();
  for (;;) {
    bool leads = replica.isServing();
    tellRole(leads);
    while (replica.isServing() == leads) co_await replica.changed();
  }
}

// The others would miss this one for a second or two before they elect another, and clients would
// wait for that. Who leads next may need this one's vote, so it stays until it hears of it.
kj::Promise<void> ServedMdt::handOver(Replica& replica, const ReplicaLinks& others) {
  auto& timer = network_.timer;
  const auto end = timer.now() + kHandOverMax;
  if (!replica.isLeader() || !replica.handOver(0)) co_return;
  for (;;) {
    auto leader = replica.leader();
    if (leader && leader->id != identity_.self.id) {
      spdlog::info("transferred leadership to the replica at {}", leader->address);
      co_return;
    }
    if (timer.now() >= end || others.allAreDown()) break;
    co_await timer.afterDelay(kLookForLeader);
  }
  spdlog::info("no other replica took over as leader in time");
}

}  // namespace trainfs::mds
