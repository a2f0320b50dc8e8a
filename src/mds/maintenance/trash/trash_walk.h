// The depth-first walk of one round through the removed names and the existing directories below a
// frame. It resumes at a cursor, and stops when the page is full or it needs something. A subclass
// says what happens to each removed name. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "mds/maintenance/trash/trash_cursor.h"
#include "mds/maintenance/trash/trash_plan.h"
#include "mds/maintenance/trash/trash_user.h"

namespace trainfs::mds {

class TrashWalk {
 public:
  struct Context {
    const View& view;
    const TrashWalkPart& part;
    const TrashSurroundings& surroundings;
  };
  explicit TrashWalk(const Context& context);
  virtual ~TrashWalk() = default;
  TrashWalk(const TrashWalk&) = delete;
  TrashWalk& operator=(const TrashWalk&) = delete;

  Result<TrashPlan> run();

 protected:
  struct Removed {
    RemovedNameId id;
    RemovedName name;
    std::string path;
    bool isSelected = false;  // by the request, and the user may see it
  };
  struct Level {
    TrashFrame frame;
    size_t index = 0;                  // of its position
    Level* parent = nullptr;           // none at the top, whose parent may be on another MDT
    const Removed* removed = nullptr;  // its record; none if it exists
    std::string name = {};
  };
  // After kStop the next round repeats the call.
  enum class Next : uint8_t { kGoOn, kSkip, kStop };

  // For selected names. A directory is left after its entries, also if they cannot be reached.
  virtual Next visitFile(Level& level, const Removed& file) = 0;
  virtual Next leaveRemoved(const Removed& directory) = 0;
  // On the MDT of the name, in each round that passes it. kSkip: it is neither entered nor left.
  virtual Next approach(Level& /*child*/) { return Next::kGoOn; }
  // On the MDT of a directory that the user may search. enter() runs in each round.
  virtual void enter(Level& /*level*/, const RestoreSource& /*source*/) {}
  virtual Next leave(Level& /*level*/, const RestoreSource& /*source*/) { return Next::kGoOn; }
  // These two are for directories at or below the request's path that the user may list. The first
  // is for each name that the filter selects and the user may not see. The second runs once on each
  // MDT of the directory, after its removed names.
  virtual void passForbidden(const Level& /*level*/) {}
  virtual void endEntries(const Level& /*level*/) {}
  // The entry at or above the request's path has left the trash while the walk was at it or inside.
  virtual void passVanished(const std::string& /*path*/) {}
  // Before another MDT goes on at this level.
  virtual Next prepareHandOver(Level& /*level*/) { return Next::kGoOn; }
  virtual bool takesOnlyLatest() const { return false; }

  // Nothing: it is wanted from another MDT, so the walk has to stop.
  std::optional<KeptFacts> factsOf(uint16_t mdt, InodeId inode);
  // True: the walk has to stop and wait for it.
  bool awaits(InodeId inode);
  bool hasChanges() const;
  void notice(TrashNotice::Kind kind, const std::string& path, uint64_t number = 0);
  static TrashCounts countsOf(const RemovedName& name);

  const View& view_;
  const TrashWalkPart& part_;
  const TrashRequest& request_;
  const TrashSurroundings& surroundings_;
  const TrashUser user_;
  const uint16_t mdt_;
  const std::vector<std::string> names_;  // of the request's path
  TrashPlan plan_;

 private:
  // These return false if the walk has stopped.
  bool walkDirectory(Level& level);
  bool walkStripes(Level& level, const RestoreSource& source);
  bool walkEntries(Level& level);
  bool walkRemoved(Level& level);
  bool visitRemoved(Level& level, const Removed& removed);
  bool walkLive(Level& level);
  bool descend(Level& child);
  bool handOver(uint16_t mdt, Level& level, bool isStripe);

  bool isOnPath(const Level& level) const { return level.frame.depth < names_.size(); }
  // Moves the position to the next entry to visit. False: there is none.
  bool advanceToRemoved(const Level& level);
  bool advanceToLive(const Level& level, const InodeRecord& directory);
  std::optional<Level> childOf(Level& level, const std::string& name, InodeId directory);
  TrashPosition& at(const Level& level) { return positions_[level.index]; }
  void moveTo(const Level& level, TrashPosition position);
  void finishEntry(const Level& level, TrashPosition::State state);
  bool isFull() const;

  std::vector<TrashPosition> positions_;
  size_t cost_ = 0;
};

// In trash_listing.cc, trash_restoring.cc and trash_emptying.cc.
Result<TrashPlan> planTrashListing(const TrashWalk::Context& context);
Result<TrashPlan> planTrashRestoring(const TrashWalk::Context& context);
Result<TrashPlan> planTrashEmptying(const TrashWalk::Context& context);

std::vector<std::string> namesInTrashPath(std::string_view path);
// The MDTs that may have removed names of the directory, in ascending order.
std::vector<uint16_t> trashMdtsOf(const InodeRecord& directory);

}  // namespace trainfs::mds
