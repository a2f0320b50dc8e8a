#include "load/scenarios.h"

#include <kj/debug.h>
#include <spdlog/fmt/fmt.h>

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

}  // namespace

Scenarios::Scenarios(Simulation& simulation)
    : simulation_(simulation),
      storage_(simulation),
      admin_(simulation, storage_, simulation.settings.clients) {
  for (uint32_t rank = 0; rank < simulation.settings.clients; ++rank)
    clients_.push_back(kj::heap<LightClient>(simulation, storage_, rank));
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
  if (step == "write-to-oss") return writeRealFiles(simulation_, admin_);
  if (step == "oss-read")  // The argument is the number of readers.
    return onClients([this](auto& node) { return readRealFiles(simulation_, node); }, argument_);
  if (step == "unmount") return unmount();
  KJ_REQUIRE(step == "verify-clients", "unknown step", step.c_str());
  return onClients(std::bind_front(&Scenarios::verifyJob, this));
}

kj::Promise<void> Scenarios::onClients(Job job, size_t count) {
  kj::Vector<kj::Promise<void>> jobs;
  for (size_t i = 0; i < std::min(count, clients_.size()); ++i) jobs.add(runJob(job, *clients_[i]));
  return kj::joinPromises(jobs.releaseAsArray());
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

kj::Promise<void> Scenarios::setUp() {
  for (uint32_t ost = 0; ost < simulation_.settings.mockOsts; ++ost)
    co_await storage_.ossOf(ost).untilRegistered(ost);
  co_await admin_.mount();
  co_await admin_.makeDirectories("job/markers");
}

kj::Promise<void> Scenarios::unmount() {
  co_await timeClients(&LightClient::unmount);
  if (simulation_.results.errors != 0) co_return;
  // The work that the MDS does after its replies belongs to the scenario.
  while (co_await storage_.ossOf(0).countSessions() > 1)
    co_await simulation_.timer.afterDelay(100 * kj::MILLISECONDS);
}

// The client still has its session, and its cluster map becomes current.
kj::Promise<void> Scenarios::verifyJob(LightClient& node) {
  node.bulk().disconnect();
  auto& session = node.session();
  co_await session.verify();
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

}  // namespace trainfs::load
