// What all simulated nodes share: the event loop, the settings and the results of the current step.
// The process has one thread. main() owns this object, and it outlives the nodes.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "auth/keyring.h"
#include "client/base/statistics.h"
#include "client/mds/mds_call.h"
#include "load/base/chain_routes.h"
#include "load/base/node_timer.h"
#include "load/base/traffic_meter.h"
#include "mds/base/condition.h"
#include "trainfs/base/host_port.h"

namespace trainfs::load {

using Clock = std::chrono::steady_clock;
using Condition = mds::Condition;

struct Settings {
  std::string fsname;
  std::vector<HostPort> servers;  // the replicas of MDT0
  uint32_t clients = 0;
  uint32_t mockOsts = 0;  // indexes from 0; the OSTs of the real OSS follow
  uint32_t realOsts = 0;
  uint32_t racks = 1;  // of the mock OSSs
  uint32_t classes = 0;
  uint32_t filesPerClass = 0;
  uint32_t readsPerClient = 0;
  uint32_t epochFiles = 0;
  bool hasCopies = false;
  bool reportsActivity = false;
  std::shared_ptr<auth::Keyring> clientKeyring, serverKeyring;  // null: the cluster has no keys
};

struct Results {
  void addError(const std::string& message, uint64_t count = 1);
  void addLatency(Clock::time_point start) { latencies.push_back(Clock::now() - start); }
  // One "NAME VALUE" line for each result. load_cluster.py parses them.
  std::string text();

  uint64_t errors = 0;
  uint64_t evictions = 0;
  uint64_t requests = 0;  // of clients to the MDS, without renewals and resends
  uint64_t resends = 0;
  uint64_t recallCalls = 0;
  uint64_t recallItems = 0;
  uint64_t mapUpdates = 0;
  uint64_t fenceCalls = 0;
  uint64_t ossReconnects = 0;
  uint64_t registrations = 0;  // attempts of mock OSTs
  uint64_t chainUpdates = 0;   // that mock OSTs have received
  uint64_t resyncs = 0;        // that their heads have finished
  uint64_t activityReports = 0;
  uint64_t filesOpened = 0;   // for reading
  uint64_t mdsSentBytes = 0;  // to all simulated nodes
  uint64_t handshakes = 0;    // completed ones, of RPC and bulk connections
  uint64_t bytesVerified = 0;
  bool timedOut = false;
  std::string mountFailure;      // why a client's last attempt to mount failed; it keeps trying
  Clock::duration longestLag{};  // of the event loop, see Simulation::measureLag()
  std::vector<Clock::duration> latencies;
  std::map<std::string, uint64_t> messages;  // the first few different errors, with their counts
};

class Simulation final : private kj::TaskSet::ErrorHandler {
 public:
  Simulation(kj::AsyncIoContext& context, Settings given);

  // Resolves when this process has read the messages that have already arrived for it.
  kj::Promise<void> caughtUp();
  // Waits for `interval`, and then for as long as this process is behind with its input. Periodic
  // work would otherwise take the one thread from replies that thousands of clients wait for.
  kj::Promise<void> pause(kj::Duration interval);
  // An exception of the task counts as an error.
  void inBackground(kj::Promise<void> task) { tasks_.add(kj::mv(task)); }
  // The same for a task that its owner cancels by dropping the result.
  kj::Promise<void> owned(kj::Promise<void> task);
  // Runs the functions that arrive in `from`, and passes its calls to `submit`. Never resolves.
  using Submit = std::function<void(std::unique_ptr<client::MdsCall>)>;
  kj::Promise<void> drain(client::MdsInbox& from, Submit submit);
  // The number of a further machine, see Dialer.
  uint32_t newNode() { return nodeCount_++; }
  // Not 0.
  uint64_t random() { return random_() | 1; }
  // Returns the results so far, and starts new ones.
  Results takeResults();

  kj::AsyncIoContext& io;
  kj::Timer& timer;
  NodeTimer nodeTimer{timer};
  const Settings settings;
  Results results;
  client::Statistics statistics;
  client::MdsInbox inbox;  // the sessions post their replies to recalls here
  TrafficMeter fromMds;
  SharedMapDecoder maps;

 private:
  kj::Promise<void> measureLag();
  void taskFailed(kj::Exception&& exception) override;

  uint32_t nodeCount_ = 0;
  std::mt19937_64 random_{std::random_device{}()};
  Clock::time_point probeDue_;  // of the lag probe in flight
  Clock::duration lastLag_{};
  Condition inTime_;  // a probe has found no lag
  kj::TaskSet tasks_;
};

// Ends the current job of a client with an error. Equal messages are counted together, so the
// message should not name the client.
[[noreturn]] void failJob(const std::string& message);

}  // namespace trainfs::load
