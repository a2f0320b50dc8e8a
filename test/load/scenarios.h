// The steps of the scenarios. Each runs a workload on all clients at once, or prepares or verifies
// one. load_scenarios.py chooses the steps and measures the servers meanwhile.
// docs/contributors/sizing-method.md describes the scenarios. Owns the simulated nodes.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/records/record_file.h"
#include "load/base/simulation.h"
#include "load/epoch_dataset.h"
#include "load/light_client.h"
#include "load/storage/mock_storage.h"
#include "load/workloads.h"

namespace trainfs::load {

class Scenarios {
 public:
  explicit Scenarios(Simulation& simulation);

  // Failures and a timeout go into the simulation's results. No step may follow a timeout.
  kj::Promise<void> run(std::string step, uint64_t argument, kj::Duration timeout);

 private:
  using Job = std::function<kj::Promise<void>(LightClient&)>;
  using Clients = std::vector<kj::Own<LightClient>>;
  // Runs the job on the first `count` clients at once. Each exception counts as an error.
  kj::Promise<void> onAll(Clients& clients, const Job& job, size_t count = SIZE_MAX);
  kj::Promise<void> onClients(const Job& job, size_t count = SIZE_MAX);
  kj::Promise<void> runJob(Job job, LightClient& node);

  // Runs the job on all clients, and records how long after `start_` each has finished it.
  kj::Promise<void> timeClients(Job job);

  kj::Promise<void> begin(const std::string& step);
  kj::Promise<void> setUp();
  kj::Promise<void> writeDataset();
  kj::Promise<void> poll();
  kj::Promise<void> flapOst();
  kj::Promise<void> failover();
  kj::Promise<void> loseRack();
  kj::Promise<void> startServers();
  kj::Promise<void> restartClients();
  kj::Promise<void> openLibraries();
  kj::Promise<void> unmount();
  kj::Promise<void> verify();

  // What one client does in a step.
  kj::Promise<void> datasetJob(LightClient& node);
  kj::Promise<void> pollJob(LightClient& node);
  kj::Promise<void> failoverJob(LightClient& node);
  kj::Promise<void> rackLossJob(LightClient& node);
  kj::Promise<void> restartJob(LightClient& node);
  kj::Promise<void> libraryJob(LightClient& node);
  kj::Promise<void> verifyJob(LightClient& node);

  void setFlappingOst(bool up);
  void killLeader();

  Simulation& simulation_;
  MockStorage storage_;
  LightClient admin_;  // prepares and verifies; it is not one of the job's clients
  EpochDataset epoch_;
  std::unique_ptr<client::RecordFile> records_;  // of all restarted clients
  Clients clients_;
  Clients libraries_;

  uint64_t argument_ = 0;  // of the current step
  Clock::time_point start_;
  uint64_t unfinishedJobs_ = 0;
  bool hasDataset_ = false;
  std::string checkpointDirectory_;
  Marker marker_;
  bool flappingOstIsUp_ = true;
  uint32_t shardsCreated_ = 0;
  std::optional<Clock::time_point> leaderKilledAt_;
};

}  // namespace trainfs::load
