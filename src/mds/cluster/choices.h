// What the leader chooses before a command is logged, so that apply() need not: time, inode
// numbers, chains. Owned by the MDS event loop.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "mds/cluster/cluster_map.h"
#include "mds/namespace/namespace.h"
#include "trainfs/result.h"

namespace trainfs::mds {

class Choices {
 public:
  Choices(const View& view, const OstTable& osts, std::function<Time()> wallClock);

  // The wall clock, never going back from one command to the next, over restarts either: clients
  // know by ctime which of two answers is the newer one.
  Time now();
  InodeId newInode();
  void skipInodes(InodeId next);  // those before it are in use

  // The layout of a new file. Where no OST has room, or it is not known yet which ones serve, the
  // file is created without chains; its first write asks again, and waits or gets the ENOSPC.
  Result<Layout> place(const Layout& layout);
  Result<std::vector<ChainId>> chains(const Component& component);
  // Before it is placed the map should change: see OstTable::settling(), or no OST of its pool
  // serves.
  bool mustWait(const Component& component) const;

 private:
  const striping::Placer& placerFor(const std::string& pool) const;

  const OstTable& osts_;
  const std::function<Time()> wallClock_;
  Time last_;
  uint64_t nextInode_;
  uint64_t turn_ = 0;
  mutable std::map<std::string, striping::Placer> placers_;  // by pool; empty name: all OSTs
  mutable uint64_t placersVersion_ = 0;                      // OstTable::spaceVersion()
};

}  // namespace trainfs::mds
