// What the leader chooses before a command is logged, so that apply() need not: time, inode
// numbers, chains. Owned by the MDS event loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "mds/cluster/cluster_map.h"
#include "mds/namespace/namespace.h"
#include "trainfs/result.h"

namespace trainfs::striping {
class ChainPlacer;
}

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
  // `node` is where the writer runs, or empty.
  Result<Layout> place(const Layout& layout, std::string_view node);
  // EAGAIN: wait for OstTable::placementChanged() and call again.
  Result<std::vector<ChainId>> chains(const Component& component, std::string_view node);

  // Checks the copies that a user asks for, and clears those that must not be stored. EOPNOTSUPP:
  // the feature level is too low. ERANGE: the pool has fewer storage nodes than that.
  Status admitCopies(Layout& layout) const;
  // The copies that the component would get now.
  uint32_t copiesFor(const Component& component) const;

 private:
  Result<std::vector<ChainId>> replicatedChains(Component component, uint32_t copies,
                                                std::string_view node);
  // No OST of the pool serves, and one may come back.
  bool awaitsOsts(const std::string& pool) const;
  // Null: the component may use all OSTs.
  const Pool* poolOf(const std::string& name) const;
  void dropStaleCaches() const;
  const striping::Placer& placerFor(const std::string& pool) const;
  const striping::ChainPlacer& chainPlacerFor(const Pool* pool, uint32_t copies) const;
  // How many copies the pool's OSTs can keep apart, up to kCopiesMax.
  uint32_t domainsOf(const Pool* pool) const;

  const OstTable& osts_;
  const std::function<Time()> wallClock_;
  Time last_;
  uint64_t nextInode_;
  uint64_t turn_ = 0;
  mutable std::map<std::string, striping::Placer> placers_;  // by pool; empty name: all OSTs
  mutable std::map<std::pair<std::string, uint32_t>, std::shared_ptr<striping::ChainPlacer>>
      chainPlacers_;                                 // by pool and copies
  mutable std::map<std::string, uint32_t> domains_;  // by pool
  mutable uint64_t placersVersion_ = 0;              // OstTable::spaceVersion()
  int64_t warnedSeconds_ = 0;                        // about too few storage nodes
};

}  // namespace trainfs::mds
