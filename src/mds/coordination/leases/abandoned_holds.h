// The directories that sessions still held when they ended. Their clients may have had changes
// queued there, so the next rename of such a tree fails. This is only in the leader's memory. Owned
// by the MDS event loop. docs/design/async-dirops.md, "Renames by other clients".
#pragma once

#include <kj/time.h>

#include <cstddef>
#include <deque>
#include <set>
#include <string>
#include <vector>

#include "mds/coordination/leases/rename_guards.h"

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

  explicit AbandonedHolds(RenameGuards& guards) : guards_(guards) {}

  void add(EndedSession session);
  void expire(kj::TimePoint now);
  // The latest sessions that have directories which still exist, newest first.
  std::vector<EndedSession> latest(size_t most);

 private:
  void dropOldest();

  RenameGuards& guards_;
  std::deque<EndedSession> sessions_;  // oldest first
};

}  // namespace trainfs::mds
