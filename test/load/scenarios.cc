#include "load/scenarios.h"

#include <kj/debug.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <utility>

#include "trainfs/base/exception_words.h"

namespace trainfs::load {

namespace {

constexpr uint32_t kFlappingOst = 0;
constexpr int kFlaps = 2;
// The OST keeps its own pace, so the scenario includes as many renewals per client at every size.
constexpr auto kFlapInterval = 500 * kj::MILLISECONDS;

constexpr uint32_t kLostRack = 0;
constexpr uint32_t kLibrariesPerNode = 40;
constexpr const char* kMountNamePrefix = "mount";
constexpr const char* kSetUpFile = "job/config.json";

}  // namespace

Scenarios::Scenarios(Simulation& simulation)
    : simulation_(simulation),
      storage_(simulation),
      admin_(simulation, storage_, simulation.settings.clients,
             {.name = "admin:/mnt/trainfs", .node = simulation.newNode()}),
      epoch_(simulation, admin_) {
  for (uint32_t rank = 0; rank < simulation.settings.clients; ++rank) {
    const Role role{.name = fmt::format("{}{:05}:/mnt/trainfs", kMountNamePrefix, rank),
                    .node = simulation.newNode()};
    clients_.push_back(kj::heap<LightClient>(simulation, storage_, rank, role));
  }
}

kj::Promise<void> Scenarios::run(std::string step, uint64_t argument, kj::Duration timeout) {
  argument_ = argument;
  start_ = Clock::now();
  auto& results = simulation_.results;
  auto finished =
      begin(step).catch_([&](kj::Exception&& exception) { results.addError(words(exception)); });
  auto expired = simulation_.timer.afterDelay(timeout).then([&] {
    results.timedOut = true;
    auto message = fmt::format("step {} did not finish in {} s", step, timeout / kj::SECONDS);
    if (!results.mountFailure.empty()) message += "; a mount failed with: " + results.mountFailure;
    results.addError(message, std::max<uint64_t>(unfinishedJobs_, 1));
  });
  co_await finished.exclusiveJoin(kj::mv(expired));
}

kj::Promise<void> Scenarios::begin(const std::string& step) {
  if (step == "set-up") return setUp();
  if (step == "mount") return timeClients(&LightClient::mount);
  if (step == "idle")  // The argument is the duration.
    return simulation_.timer.afterDelay(argument_ * kj::MILLISECONDS);
  if (step == "write-dataset") return writeDataset();
  if (step == "dataset") return onClients(std::bind_front(&Scenarios::datasetJob, this));
  if (step == "checkpoint") {
    checkpointDirectory_ = "job/checkpoints/step100";
    return timeClients(
        [this](auto& node) { return writeShard(node, checkpointDirectory_, [] {}); });
  }
  if (step == "verify-checkpoint") return verifyShards(simulation_, admin_, checkpointDirectory_);
  if (step == "poll") return poll();
  if (step == "ost-flap") return flapOst();
  if (step == "failover") return failover();
  if (step == "rack-loss") return loseRack();
  if (step == "stop-servers") {
    storage_.setPower(false);
    return kj::READY_NOW;
  }
  if (step == "server-start") return startServers();
  if (step == "client-restart") return restartClients();
  if (step == "create-epoch") return epoch_.create();
  if (step == "epoch") return onClients([this](auto& node) { return epoch_.readShare(node); });
  if (step == "write-to-oss") return writeRealFiles(simulation_, admin_);
  if (step == "oss-read")  // The argument is the number of readers.
    return onClients([this](auto& node) { return readRealFiles(simulation_, node); }, argument_);
  if (step == "unmount") return unmount();
  if (step == "open-libraries") return openLibraries();
  if (step == "use-libraries")
    return onAll(libraries_, std::bind_front(&Scenarios::libraryJob, this));
  KJ_REQUIRE(step == "verify-clients", "unknown step", step.c_str());
  return verify();
}

kj::Promise<void> Scenarios::onAll(Clients& clients, const Job& job, size_t count) {
  kj::Vector<kj::Promise<void>> jobs;
  for (size_t i = 0; i < std::min(count, clients.size()); ++i) jobs.add(runJob(job, *clients[i]));
  return kj::joinPromises(jobs.releaseAsArray());
}

kj::Promise<void> Scenarios::onClients(const Job& job, size_t count) {
  return onAll(clients_, job, count);
}

kj::Promise<void> Scenarios::runJob(Job job, LightClient& node) {
  ++unfinishedJobs_;
  try {
    co_await job(node);
  } catch (const kj::Exception& exception) {
    simulation_.results.addError(words(exception));
  }
  --unfinishedJobs_;
}

kj::Promise<void> Scenarios::timeClients(Job job) {
  return onClients([this, job](LightClient& node) {
    return job(node).then([this] { simulation_.results.addLatency(start_); });
  });
}

// ---- set-up and unmount ----

// MDT0 creates the chains when the first file needs one.
kj::Promise<void> Scenarios::setUp() {
  co_await storage_.untilWhole();
  co_await admin_.mount();
  co_await admin_.makeDirectories("job/markers");
  co_await writeFile(admin_, kSetUpFile, kAllocationBytes);
  co_await storage_.untilChainsAreCreated();
  co_await storage_.untilWhole();
}

kj::Promise<void> Scenarios::unmount() {
  co_await timeClients([](LightClient& node) -> kj::Promise<void> {
    return node.session().isOpen() ? node.unmount() : kj::READY_NOW;
  });
  if (simulation_.results.errors != 0) co_return;
  // The work that the MDS does after its replies belongs to the scenario.
  while (co_await storage_.ossOf(0).countSessions(kMountNamePrefix) > 0)
    co_await simulation_.timer.afterDelay(100 * kj::MILLISECONDS);
}

kj::Promise<void> Scenarios::verify() {
  co_await storage_.untilWhole();
  const Job job = std::bind_front(&Scenarios::verifyJob, this);
  co_await onClients(job);
  co_await onAll(libraries_, job);
}

// The client still has its session, and its cluster map becomes current.
kj::Promise<void> Scenarios::verifyJob(LightClient& node) {
  auto& session = node.session();
  if (!session.isOpen()) co_return;
  node.bulk().disconnect();
  co_await node.activity().flush();
  co_await session.verify();
  if (session.hasPartialMap()) co_return;
  for (uint32_t ost = 0; ost < simulation_.settings.mockOsts; ++ost)
    if (!session.isActive(ost)) co_await session.untilOstIs(ost, true);
}

// ---- dataset ----

kj::Promise<void> Scenarios::writeDataset() {
  if (std::exchange(hasDataset_, true)) co_return;
  for (uint32_t index = 0; index < simulation_.settings.classes; ++index)
    co_await writeClass(simulation_, admin_, index);
}

// The second epoch finds everything in the cache.
kj::Promise<void> Scenarios::datasetJob(LightClient& node) {
  co_await listDataset(simulation_, node);
  co_await readEpoch(simulation_, node, /*recordLatency=*/true);
  co_await readEpoch(simulation_, node, /*recordLatency=*/false);
}

// ---- polling ----

kj::Promise<void> Scenarios::poll() {
  marker_ = {.path = "job/markers/ready"};
  auto pollers = onClients(std::bind_front(&Scenarios::pollJob, this));
  co_await createMarker(simulation_, admin_, marker_);
  co_await pollers;
}

kj::Promise<void> Scenarios::pollJob(LightClient& node) {
  co_await pollFor(simulation_, node, marker_);
  simulation_.results.addLatency(marker_.createSent.value_or(start_));
}

// ---- an OST goes down and comes back ----

void Scenarios::setFlappingOst(bool up) {
  flappingOstIsUp_ = up;
  storage_.ossOf(kFlappingOst).setUp(kFlappingOst, up);
}

kj::Promise<void> Scenarios::flapOst() {
  for (int change = 0; change < 2 * kFlaps; ++change) {
    start_ = Clock::now();
    auto nextChange = simulation_.timer.afterDelay(kFlapInterval);
    setFlappingOst(!flappingOstIsUp_);
    co_await timeClients([this](LightClient& node) {
      return node.session().untilOstIs(kFlappingOst, flappingOstIsUp_);
    });
    co_await nextChange;
  }
}

// ---- failover ----

// Every client writes a shard, reads the dataset and polls, all at once, while an OST is down.
// The argument is the process ID of the leader.
kj::Promise<void> Scenarios::failover() {
  checkpointDirectory_ = "job/resumed/step200";
  marker_ = {.path = "job/markers/done"};
  setFlappingOst(false);
  auto pollers = onClients([this](auto& node) { return pollFor(simulation_, node, marker_); });
  co_await onClients(std::bind_front(&Scenarios::failoverJob, this));
  co_await createMarker(simulation_, admin_, marker_);
  co_await pollers;
}

kj::Promise<void> Scenarios::failoverJob(LightClient& node) {
  auto reading = readEpoch(simulation_, node, /*recordLatency=*/false);
  co_await writeShard(node, checkpointDirectory_, [this] {
    if (++shardsCreated_ == (clients_.size() + 1) / 2) killLeader();
  });
  if (leaderKilledAt_) simulation_.results.addLatency(*leaderKilledAt_);
  co_await reading;
}

void Scenarios::killLeader() {
  KJ_REQUIRE(argument_ > 1, "the step needs the process ID of the leader");
  KJ_SYSCALL(kill(static_cast<pid_t>(argument_), SIGKILL));
  leaderKilledAt_ = Clock::now();
  setFlappingOst(true);
}

// ---- a rack is lost and returns ----

// Every client reads the dataset and writes a shard. The rack returns when they have finished, or
// earlier if the data has too few copies for that.
kj::Promise<void> Scenarios::loseRack() {
  checkpointDirectory_ = "job/degraded/step300";
  storage_.setRackPower(kLostRack, false);
  co_await onClients([](LightClient& node) { return node.session().untilOstIs(0, false); });
  const bool survives = storage_.survivesRackLoss();
  if (!survives) storage_.setRackPower(kLostRack, true);
  co_await timeClients(std::bind_front(&Scenarios::rackLossJob, this));
  if (survives) {
    co_await storage_.untilRackIsDropped(kLostRack);
    storage_.setRackPower(kLostRack, true);
  }
  co_await storage_.untilWhole();
}

kj::Promise<void> Scenarios::rackLossJob(LightClient& node) {
  co_await readEpoch(simulation_, node, /*recordLatency=*/false);
  co_await writeShard(node, checkpointDirectory_, [] {});
}

// ---- restarts ----

// The MDSs have just been started too. The clients have kept running.
kj::Promise<void> Scenarios::startServers() {
  storage_.setPower(true);
  co_await timeClients([this](LightClient& node) {
    return node.session().verify().then(
        [this, &node] { return readEpoch(simulation_, node, /*recordLatency=*/false); });
  });
  co_await storage_.untilWhole();
  co_await writeFile(admin_, "job/markers/started", kAllocationBytes);
}

// The numbers of a successor's requests depend on the generation of its records.
kj::Promise<void> Scenarios::restartClients() {
  KJ_REQUIRE(records_ == nullptr, "the clients can restart only once");
  const auto first = client::RecordFile::create();
  records_ = client::RecordFile::open(Descriptor(dup(first->descriptor())));
  records_->load();
  return timeClients(std::bind_front(&Scenarios::restartJob, this));
}

kj::Promise<void> Scenarios::restartJob(LightClient& node) {
  co_await node.restart(*records_);
  co_await readEpoch(simulation_, node, /*recordLatency=*/false);
}

// ---- library sessions ----

kj::Promise<void> Scenarios::openLibraries() {
  Role role{.isLibrary = true};
  for (uint32_t rank = 0; rank < simulation_.settings.clients; ++rank) {
    if (rank % kLibrariesPerNode == 0) role.node = simulation_.newNode();
    role.name = fmt::format("node{:05}:python[{}]", role.node, rank);
    libraries_.push_back(kj::heap<LightClient>(simulation_, storage_, rank, role));
  }
  return onAll(libraries_, [this](LightClient& node) {
    return node.mount().then([this, &node] { return libraryJob(node); });
  });
}

kj::Promise<void> Scenarios::libraryJob(LightClient& node) {
  const FileInfo file = co_await node.openForReading(kSetUpFile);
  co_await node.read(file, {0, kAllocationBytes});
  co_await node.close(file);
  co_await node.activity().flush();
}

}  // namespace trainfs::load
