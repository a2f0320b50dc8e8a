// What the processes do. They share a few directories with a few names, so that they often meet.
#pragma once

#include "client_sim/model/process.h"

namespace trainfs::client_sim {

class Workload {
 public:
  Workload(Job& job, std::deque<Node>& nodes, uint16_t mdts)
      : job_(job), nodes_(nodes), mdts_(mdts) {}

  // All of these block.
  void prepare();
  void runProcess(Node& node);
  void unmount(Node& node);
  // Without faults: each directory takes changes again, and every fact has a possible value.
  void checkUsable(Node& node);
  void checkTree(Node& node);

 private:
  class Claim;
  class Witness;

  void changeEntry(Process& process, const Name& name, const Name& other);
  void publishFiles(Process& process, InodeId directory, const Name& name);
  void changeFile(Process& process, const Name& name);
  void changeDirectory(Process& process, const Name& name);
  void saveCheckpoint(Process& process, InodeId directory, InodeId destination);
  void workUnderLock(Process& process, InodeId directory);

  Job& job_;
  std::deque<Node>& nodes_;
  const uint16_t mdts_;
  std::map<InodeId, std::string> shared_;  // the directories in the root
  std::set<Name> claimed_;
};

}  // namespace trainfs::client_sim
