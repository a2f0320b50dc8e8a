// The directories that sessions still held when they ended. Their clients may have had changes
// queued there, so the next rename of such a tree fails. This is only in the leader's memory. Owned
// by the MDS event loop. docs/design/async-dirops.md, "Renames by other clients".
#pragma once

#include <kj/time.h>

#include <cstddef>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "mds/coordination/leases/directory_tree.h"

namespace trainfs::mds {

class AbandonedHolds {
 public:
  static constexpr size_t kSessionsMax = 2048;  // beyond that the oldest is dropped
  static constexpr kj::Duration kLifetime = 1 * kj::HOURS;

  struct EndedSession {
    std::string clientName;
    kj::TimePoint endedAt = kj::origin<kj::TimePoint>();
    Time wallTime;
    std::set<InodeId> directories;
  };

  explicit AbandonedHolds(Store& store) : store_(store), tree_(store) {}

  void add(EndedSession session);
  void expire(kj::TimePoint now);
  void noteMoved(InodeId inode) { tree_.noteMoved(inode); }
  bool guardsAny() const { return !guards_.empty(); }

  // False: the rename has to fail, and the log says why. The next one of `top` is admitted. A
  // client passes its own directories, because it knows what it has lost.
  bool admitRename(InodeId top, const std::string& clientName);
  // The latest sessions that have directories which still exist, newest first.
  std::vector<EndedSession> latest(size_t most);

 private:
  bool exists(InodeId directory) const;
  void unguard(const EndedSession& session, InodeId directory);
  void dropOldest();

  Store& store_;
  std::deque<EndedSession> sessions_;  // oldest first
  struct Guard {
    std::set<const EndedSession*> sessions;
    std::set<InodeId> refused;  // the directories at or above it whose rename has failed
  };
  // The directories that no rename has moved yet.
  std::map<InodeId, Guard> guards_;
  DirectoryTree tree_;  // of guards_
};

}  // namespace trainfs::mds
