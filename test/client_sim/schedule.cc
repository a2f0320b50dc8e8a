#include "client_sim/schedule.h"

#include <optional>
#include <utility>

#include "client_sim/snapshot_story.h"
#include "client_sim/workload.h"

namespace trainfs::client_sim {
namespace {

class Schedule {
 public:
  Schedule(uint16_t mdts, size_t replicas)
      : cluster_(mdts, replicas), workload_(job_, nodes_, mdts) {
    trace("%d MDTs with %zu replicas", mdts, replicas);
    for (int index = 0, nodes = chance(70) ? 2 : 3; index < nodes; ++index) {
      using enum Daemon::Mode;
      const Daemon::Mode rare = chance(50) ? kMountOptions : kSynchronous;
      nodes_.emplace_back(cluster_, index, chance(85) ? kWriteBehind : rare);
    }
  }

  void run(int calls) {
    for (const Ost& ost : cluster_.osts)
      for (uint16_t mdt = 0; mdt < cluster_.servers.mdts(); ++mdt)
        waitUntil("the OSTs", [&] { return ost.isRegistered(mdt); });
    waitUntil("the MDTs", [this] { return cluster_.servers.areJoined(); });
    for (Node& node : nodes_) node.mount();
    workload_.prepare();
    if (chance(20)) snapshot_.emplace(cluster_, static_cast<int>(nodes_.size())).prepare();
    work(calls * 3 / 4);  // the processes that are running then go on to their end
    for (Node& node : nodes_) {
      waitUntil("a mount", [&] { return node.admitsUsers; });
      if (chance(30)) workload_.checkUsable(node);
    }
    Node& last = anyNode();
    for (Node& node : nodes_)
      if (&node != &last) workload_.unmount(node);
    do workload_.checkTree(last);
    while (job_.calls < calls);
    workload_.unmount(last);
    endSchedule();
  }

 private:
  Node& anyNode() { return nodes_[below(nodes_.size())]; }

  void startTask(Node& node, Action body) { startTask(node.machine, std::move(body)); }
  void startTask(Host& host, Action body) {
    ++tasks_;
    spawn(host, [this, body = std::move(body)] {
      body();
      --tasks_;
    });
  }

  void work(int calls) {
    job_.killPermille = chance(50) ? 0 : 30;
    job_.afterCall = [this](Node& node) { mayInject(node); };
    for (Node& node : nodes_)
      for (size_t left = 1 + below(2); left != 0; --left)
        startTask(node, [this, &node, calls] {
          while (job_.calls < calls) workload_.runProcess(node);
        });
    if (snapshot_) startTask(snapshotHost_, [this] { snapshot_->run(); });
    while (tasks_ != 0) sleepFor(100ms);
    faultsLeft_ = 0;
    job_.killPermille = 0;
  }

  // Most faults hit a node that has something to lose.
  void mayInject(Node& node) {
    const bool isExposed = node.hasQueuedChanges() || node.hasBufferedWrites();
    if (faultsLeft_ == 0 || below(1000) >= (isExposed ? 40 : 6)) return;
    --faultsLeft_;
    ++tasks_;
    after(chance(50) ? 0ms : upTo(4ms), [this, &node] {
      inject(node);
      --tasks_;
    });
  }

  bool refuseRename(Node& node) {
    for (const BatchedChange& change : node.queuedChanges()) {
      if (change.kind != BatchedChange::Kind::kRename) continue;
      trace("n%d: FAULT refused rename of %lx", node.facts().node, change.inode.value);
      node.facts().troubleAt = std::max(node.facts().troubleAt, moment());
      cluster_.servers.guard(change.inode);
      return true;
    }
    return false;
  }

  void inject(Node& node) {
    const uint16_t mdt = below(cluster_.servers.mdts());
    const Duration length = upTo(chance(30) ? kClientTerm / 10 : 2 * kClientTerm);
    MountFacts& mount = node.facts();
    if (chance(25) && refuseRename(node)) return;
    uint64_t choice = below(100);
    const auto is = [&](const char* fault, uint64_t percent) {
      if (std::exchange(choice, choice - percent) >= percent) return false;
      trace("n%d: FAULT %s (MDT %d, %ld ms)", mount.node, fault, mdt, length / 1ms);
      return true;
    };
    if (is("stall", 14)) {
      count("stall");
      node.machine.stalledUntil = std::max(node.machine.stalledUntil, now() + length);
    } else if (is("partition", 14)) {
      count("partition");
      mount.mdtCuts.at(mdt) = now() + length;
      if (chance(50)) mount.ostsCutUntil = now() + length;
    } else if (is("eviction", 18)) {
      cluster_.servers.evict(mount.sessions.at(mdt).id);
    } else if (is("connection reset", 6)) {
      node.resetConnections();
    } else if (is("death of the leader", 9)) {
      cluster_.servers.killLeader(mdt, length / 2);
    } else if (is("OST outage", 6)) {
      cluster_.osts.at(below(cluster_.osts.size())).stopFor(length);
    } else if (is("refused write", 10)) {
      mount.refusesNextWrite = true;
    } else if (is("crash", 11)) {
      node.crashClient();
    } else if (is("restart", 4)) {
      startTask(node, [&node] { node.restartClient(); });
    } else if (is("power cut", 3)) {
      node.cutPower();
    } else if (is("unmount", 5) && std::exchange(node.admitsUsers, false)) {
      startTask(node, [this, &node] {
        workload_.unmount(node);
        node.mount();
      });
    }
  }

  Cluster cluster_;
  std::deque<Node> nodes_;
  Job job_{Model(cluster_)};
  Workload workload_;
  std::optional<SnapshotStory> snapshot_;
  Host snapshotHost_;
  uint64_t faultsLeft_ = below(6);
  int tasks_ = 0;
};

}  // namespace

// Three replicas and two MDTs cost more time, so most schedules do without.
void simulate(int calls) {
  const uint16_t mdts = chance(25) ? 2 : 1;
  Schedule schedule(mdts, chance(8) ? 3 : 1);
  Host host;
  spawn(host, [&] { schedule.run(calls); });
  runSchedule();
}

}  // namespace trainfs::client_sim
