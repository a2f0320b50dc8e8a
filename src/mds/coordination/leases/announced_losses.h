// Guards the inodes where clients say that they have lost changes. Owned by the MDS event loop.
// docs/design/lost-changes.md, "Other nodes".
#pragma once

#include <kj/time.h>

#include <cstddef>
#include <map>
#include <string>

#include "activity/loss_notices.h"
#include "mds/coordination/leases/rename_guards.h"

namespace trainfs::mds {

class AnnouncedLosses {
 public:
  static constexpr size_t kSessionsMax = 2048;  // beyond that the one silent longest is dropped

  explicit AnnouncedLosses(RenameGuards& guards) : guards_(guards) {}

  // Replaces the session's notices. One that it repeats fails no further rename. They outlive the
  // session.
  void replace(SessionId session, const std::string& clientName, activity::LossNotices notices,
               kj::TimePoint now);
  void expire(kj::TimePoint now);

 private:
  struct Announcement {
    std::string clientName;
    kj::TimePoint heardAt;
    activity::LossNotices notices = {};
  };
  using Announcements = std::map<SessionId, Announcement>;

  Announcements::iterator drop(Announcements::iterator which);

  RenameGuards& guards_;
  Announcements announcements_;
};

}  // namespace trainfs::mds
