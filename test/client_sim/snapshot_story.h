// A snapshot with a mount of its own, beside the workload. Processes read it while its node has
// faults and an administrator keeps trying to delete it.
#pragma once

#include "client_sim/node/vfs.h"

namespace trainfs::client_sim {

class SnapshotStory {
 public:
  // It adds two nodes, from that index on.
  SnapshotStory(Cluster& cluster, int firstNode);

  // Both block. The first one needs a cluster without faults.
  void prepare();
  void run();

 private:
  struct Entry {
    Name name;
    InodeId inode;
    uint32_t type = 0;
    std::string bytes = {};
  };

  InodeId make(const Name& name, uint32_t type, uint16_t mdt);
  Entry makeFile(const Name& name);
  void makeClone(const Name& source, const Name& name);
  int changeSeal(InodeId inode, uint32_t mask);

  void look(Caller& caller);
  void lookAt(Caller& caller, const Entry& entry);
  bool succeeded(int error, Moment begunAt, const char* call);
  void inject();

  bool beginDeletion();
  void finishDeletion();

  Cluster& cluster_;
  Node owner_, viewer_;
  Caller administrator_{owner_, 1, 1};
  InodeId top_;
  std::vector<Entry> entries_;  // each follows its directory
  std::vector<InodeId> sources_;
  bool mayBeUnsealed_ = false, isOver_ = false;
  int tasks_ = 0;
};

}  // namespace trainfs::client_sim
