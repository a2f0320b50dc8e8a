#include "mds/coordination/leases/announced_losses.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace trainfs::mds {

void AnnouncedLosses::replace(SessionId session, const std::string& clientName,
                              activity::LossNotices notices, kj::TimePoint now) {
  std::erase_if(notices, [this](const auto& each) { return !guards_.hasName(each.first); });
  const auto at = announcements_.try_emplace(session, Announcement{clientName, now}).first;
  Announcement& known = at->second;
  for (const auto& [inode, stamp] : known.notices)
    if (!notices.contains(inode)) guards_.remove(&known.clientName, inode);
  for (const auto& [inode, stamp] : notices)
    if (known.notices[inode] < stamp) guards_.add(&known.clientName, inode);
  known.notices = std::move(notices);
  known.heardAt = now;
  if (known.notices.empty()) drop(at);
  if (announcements_.size() <= kSessionsMax) return;
  drop(std::ranges::min_element(announcements_, [](const auto& one, const auto& other) {
    return one.second.heardAt < other.second.heardAt;
  }));
}

void AnnouncedLosses::expire(kj::TimePoint now) {
  const kj::Duration lifetime = activity::kLossNoticeTime.count() * kj::SECONDS;
  for (auto each = announcements_.begin(); each != announcements_.end();)
    each = each->second.heardAt + lifetime <= now ? drop(each) : std::next(each);
}

AnnouncedLosses::Announcements::iterator AnnouncedLosses::drop(Announcements::iterator which) {
  for (const auto& [inode, stamp] : which->second.notices)
    guards_.remove(&which->second.clientName, inode);
  return announcements_.erase(which);
}

}  // namespace trainfs::mds
