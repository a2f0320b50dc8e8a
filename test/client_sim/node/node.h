// A client machine with one mount, as its processes and the faults see it.
#pragma once

#include "client_sim/node/daemon.h"
#include "trainfs/protocol/batch.h"

namespace trainfs::client_sim {

class Kernel;

class Node {
 public:
  Node(Cluster& cluster, int index, Daemon::Mode mode);

  Kernel& kernel() { return *kernel_; }
  MountFacts& facts() { return *facts_; }
  bool hasQueuedChanges();
  std::vector<BatchedChange> queuedChanges();
  bool hasBufferedWrites();

  // These block. The first two need a node without users. `judge` runs when the unmount returns,
  // with false if it reports a loss.
  void mount();
  void unmount(const std::function<void(bool)>& judge);
  void restartClient();

  void crashClient();
  void cutPower();
  void resetConnections();

  Host machine;
  std::set<int> processes;
  int users = 0;
  bool admitsUsers = false;

 private:
  void startDaemon(Daemon* predecessor);
  void takeOver(bool keepsCaches);

  Cluster& cluster_;
  const int index_;
  const Daemon::Mode mode_;
  MountFacts* facts_ = nullptr;
  Kernel* kernel_ = nullptr;
  Daemon* daemon_ = nullptr;
};

}  // namespace trainfs::client_sim
