// Which sessions may cache a name or an inode. No query takes longer than its result is long. Owned
// by the MDS event loop.
//
// A delegation is a summary: whether the session may cache names of the directory, and the highest
// inode number that it was given. It therefore *presumes* more than the client has. Items that are
// new, were recalled before or lie in a contended directory are *tracked*: their holders are listed
// exactly. A tracked item can be merged into the summaries at any time, which only presumes more.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::mds {

class DelegationIndex {
 public:
  // Tracked items plus their holders. Beyond that the oldest items are merged.
  static constexpr size_t kTrackedMax = size_t{256} * 1024;

  static constexpr uint64_t kPageBytes = 4096;

  struct Delegation {
    InodeId newest;
    bool names = false;
    // Recalls of presumed items since the session last used the directory. For the owner.
    uint8_t nameRecalls = 0;
    uint16_t inodeRecalls = 0;
    // The sizes of the files that it has granted, in kPageBytes. The count stops at its maximum.
    uint16_t filePages = 0;
    // For leastUsed(). The MDS sees grants, but not the hits in the client's cache.
    bool isRecent = false;  // it has granted something since leastUsed() last considered it
    bool isOnPath = false;  // it has granted a subdirectory
  };
  struct Cachers {
    std::vector<SessionId> tracked;
    std::vector<SessionId> presumed;
  };

  explicit DelegationIndex(size_t trackedMax = kTrackedMax) : trackedMax_(trackedMax) {}

  // ---- delegations ----

  Delegation* find(SessionId session, InodeId directory);
  // Creates one that covers nothing, if there is none.
  Delegation& obtain(SessionId session, InodeId directory);
  void erase(SessionId session, InodeId directory);
  void eraseDirectory(InodeId directory);
  void eraseSession(SessionId session);

  // ---- grants; the session has a delegation of the directory ----

  void grantName(SessionId session, InodeId directory, const std::string& name, bool track);
  void grantNames(SessionId session, InodeId directory);
  void grantInode(SessionId session, InodeId directory, InodeId inode, bool track);
  // All names, and all inodes up to `newest`.
  void grantAll(SessionId session, InodeId directory, InodeId newest);
  // Granting the inode would add nothing to the index.
  bool presumes(SessionId session, InodeId directory, InodeId inode);
  // `by` is about to create the inode, so no delegation covers it, whatever its summary says.
  void noteNew(SessionId by, InodeId directory, InodeId inode);

  // ---- recalls ----

  // These return the sessions other than `by` that may cache the item, and no longer list them for
  // it. The caller has to recall it from them.
  Cachers takeName(SessionId by, InodeId directory, const std::string& name);
  Cachers takeInode(SessionId by, InodeId directory, InodeId inode, bool data);
  std::vector<SessionId> takeNames(SessionId by, InodeId directory);
  // The caller recalls all names from the session.
  void clearNames(SessionId session, InodeId directory);

  std::vector<SessionId> sessionsOf(InodeId directory) const;
  size_t holdersOf(InodeId directory) const;  // the number of those sessions
  // Up to `most` directories of the session that it will probably miss least.
  std::vector<InodeId> leastUsed(SessionId session, size_t most);
  // The session has more delegations than the average one. From now on it counts for that average.
  bool exceedsShare(SessionId session);

  size_t delegations() const { return delegations_; }
  size_t delegations(SessionId session) const;
  size_t directories() const { return directories_.size(); }
  size_t tracked() const { return trackOrder_.size() + trackedHolders_; }
  // How many holders the queries have looked at.
  uint64_t steps() const { return steps_; }

 private:
  using Sessions = std::set<SessionId>;
  using ByNewest = std::set<std::pair<InodeId, SessionId>>;
  // `complete`: no session but those listed caches it, whatever the summaries presume.
  struct TrackedName {
    Sessions holders;
    bool complete = false;
  };
  struct TrackedInode {
    Sessions holders;
    Sessions dataHolders;  // their attributes were recalled
    bool attributesComplete = false;
    bool dataComplete = false;
  };
  struct Tracked {
    std::unordered_map<std::string, TrackedName> names;
    std::unordered_map<InodeId, TrackedInode> inodes;
  };
  struct Directory {
    ByNewest withNames;
    ByNewest withoutNames;
    std::unique_ptr<Tracked> tracked;
    ByNewest& setOf(const Delegation& delegation) {
      return delegation.names ? withNames : withoutNames;
    }
  };
  struct Item {
    InodeId directory;
    InodeId inode;  // none: it is the name
    std::string name;
  };

  void summarize(SessionId session, InodeId directory, bool names, InodeId newest);
  void widen(SessionId session, InodeId directory, bool names, InodeId newest);
  void unlink(SessionId session, InodeId directory, const Delegation& delegation);
  void forgetTracked(Directory& directory);
  static TrackedName* findName(Directory& directory, const std::string& name);
  static TrackedInode* findInode(Directory& directory, InodeId inode);
  TrackedName& trackName(InodeId directory, const std::string& name);
  TrackedInode& trackInode(InodeId directory, InodeId inode);
  void list(Sessions& sessions, SessionId session);
  void takeOthers(Sessions& from, SessionId by, InodeId directory, std::vector<SessionId>& to);
  void merge(InodeId directory, const TrackedName& name);
  void merge(InodeId directory, InodeId inode, const TrackedInode& tracked);
  void mergeNames(InodeId directory);
  void mergeOldest();

  const size_t trackedMax_;
  std::unordered_map<InodeId, Directory> directories_;
  std::map<SessionId, std::unordered_map<InodeId, Delegation>> sessions_;
  std::deque<Item> trackOrder_;  // may name items that are no longer tracked
  size_t delegations_ = 0;
  size_t hand_ = 0;            // the bucket at which leastUsed() continues, in any session
  size_t trackedHolders_ = 0;  // may include sessions whose delegation is gone
  uint64_t steps_ = 0;
};

}  // namespace trainfs::mds
