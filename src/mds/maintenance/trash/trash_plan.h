// Plans one round of a step through the trash on a snapshot of the store. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mds/state/txn/peer_mdt.h"
#include "mds/state/txn/trash_messages.h"

namespace trainfs::mds {

// A name in a directory that exists, and the directory's access ACL.
struct SeenPlace {
  SeenName name;
  std::string acl;
};
using PlaceId = std::pair<InodeId, std::string>;
using KeptId = std::pair<uint16_t, InodeId>;  // with the MDT to ask

// What a plan depends on besides the store.
struct TrashSurroundings {
  std::map<PlaceId, Result<SeenPlace>> places;  // of other MDTs
  std::map<KeptId, KeptFacts> kept;             // likewise
  TrashPage page = {};                          // of the step so far; the plan continues it
  bool makesTarget = false;  // the MDT that has the deepest level of the cursor needs one
  // The store may lag behind the inode, or another MDT is about to change it.
  std::function<bool(InodeId)> isBusy = [](InodeId) { return false; };
  std::function<bool(ChainId)> isLost = [](ChainId) { return false; };
};

// A restore that needs a cross-MDT transaction.
struct JointRestore {
  TrashAction action;  // that one MDT would take
  SeenName place;
  RestoreSource source;
};

// Another MDT has the next directory or stripe.
struct TrashHandOver {
  uint16_t mdt = 0;
  TrashFrame frame;
  std::string above, below;  // the cursor down to that frame, and from there on
  std::string after;         // the cursor when that MDT has finished
};

struct TrashPlan {
  // The page holds once these are done. There is either a joint restore or any of the others.
  std::vector<TrashAction> actions;
  std::map<uint16_t, std::vector<TrashAction>> purgesElsewhere;
  std::optional<JointRestore> joint;
  TrashPage page;
  bool hasSecretCursor = false;  // it has a name that the caller may not see

  // What the next round needs; at most one.
  InodeId busy;
  std::optional<PlaceId> wantedPlace;
  std::optional<KeptId> wantedKept;
  std::optional<TrashHandOver> handOver;  // only if nothing is to be done
  bool needsTarget = false;
};

// EINVAL: the cursor is malformed.
Result<TrashPlan> planTrashRound(const View& view, const TrashWalkPart& part,
                                 const TrashSurroundings& surroundings);
KeptFacts describeKept(const View& view, InodeId inode, const std::function<bool(ChainId)>& isLost);

// A page ends with the line or notice that reaches this size. A message has space for such a page,
// and for one that is not full before it.
inline constexpr size_t kTrashReportBytes = 2048;
size_t reportBytesOf(const TrashPage& page);
// Merges the line into that of its removal, if the request is not for single entries.
void addTrashLine(TrashPage& page, const TrashRequest& request, TrashLine line);

}  // namespace trainfs::mds
