// What the leader chooses before a command is logged, so that apply() need not: time, inode
// numbers, chains. Owned by the MDS event loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "mds/base/leader_clock.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/result.h"

namespace trainfs::mds {

class Placers;

// What a file move or a layout extension needs from placement.
struct PlacementWish {
  std::string node = {}, rack = {};  // if not empty, every stripe must have a copy there
  uint64_t sizeBytes = 0;            // of the component's data; it must fit, and counts as promised
  std::vector<ChainId> avoid = {};   // chains that must not be chosen
  bool dryRun = false;               // promises nothing
  InodeId file = {};                 // that is moved; the promise lasts until its move ends
};
struct Placement {
  int error = 0;        // ENOSPC, EINVAL, EHOSTDOWN, or EAGAIN as for Choices::chains()
  std::string message;  // for the user; with ENOSPC it says how much space is missing
  std::vector<ChainId> chains;
  std::string pool;  // the component's, unless that tier is full
};

class Choices {
 public:
  Choices(const View& view, const OstTable& osts, std::function<Time()> wallClock);
  ~Choices();

  // The time of a command. It increases from one call to the next, also over restarts, because
  // clients order replies by ctime. From kLevelClockSteps on, it follows a large step back.
  Time now();
  LeaderClock& clock() { return clock_; }
  InodeId newInode();
  void skipInodes(InodeId next);  // those before it are in use

  // The layout of a new file. Where no OST has room, or it is not known yet which ones serve, the
  // file is created without chains; its first write asks again, and waits or gets the ENOSPC.
  // `node` is where the writer runs, or empty.
  Result<Layout> place(const Layout& layout, std::string_view node);
  // EAGAIN: wait for OstTable::placementChanged() and call again.
  Result<std::vector<ChainId>> chains(const Component& component, std::string_view node);

  // If the component has chains already, this checks them and promises their space.
  Placement placeFor(const Component& component, const PlacementWish& wish);
  // Likewise on writable parity groups. It may return fewer than the component has stripes.
  // EOPNOTSUPP: the feature level is too low. ERANGE: the pool's nodes do not allow the code.
  // EAGAIN: MDT0 is creating a group. EHOSTDOWN: too few nodes are up for one.
  Placement placeEncoded(const Component& component, ParityCode code, const PlacementWish& wish);
  // The same two errors, or EINVAL for a code that is not offered. It places nothing.
  Placement admitCode(ParityCode code, const std::string& pool) const;
  // admitCode() for the setting `parity`, if the layout has it.
  Placement admitParitySetting(const Layout& layout) const;
  // A writer has found an OST of the chain down to its reserve.
  void noteFull(ChainId chain);
  // These free the space that was promised to a move, or to all moves that the store does not have.
  void moveEnded(InodeId file);
  void dropEndedMoves(const View& view);

  // Checks the copies that a user asks for, and clears those that must not be stored. EOPNOTSUPP:
  // the feature level is too low. ERANGE: the pool has fewer storage nodes than that.
  Status admitCopies(Layout& layout) const;
  // The copies that the component would get now.
  uint32_t copiesFor(const Component& component) const;

 private:
  void stepBack(Time time);
  // Changes the component's pool if it spills to another tier.
  Result<std::vector<ChainId>> choose(Component& component, std::string_view node);
  // No OST of the pool serves, and one may come back.
  bool awaitsOsts(const Pool* pool) const;
  void warnOfTooFewNodes(const Pool* pool, uint32_t copies);

  const OstTable& osts_;
  const std::function<Time()> wallClock_;
  LeaderClock clock_;
  Time last_;
  bool warnedOfTime_ = false;
  uint64_t nextInode_;
  const std::unique_ptr<Placers> placers_;
  int64_t warnedSeconds_ = 0;  // about too few storage nodes
};

}  // namespace trainfs::mds
