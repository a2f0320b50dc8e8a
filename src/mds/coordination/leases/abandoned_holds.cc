#include "mds/coordination/leases/abandoned_holds.h"

#include <utility>

#include "trainfs/base/logging.h"

namespace trainfs::mds {

void AbandonedHolds::add(EndedSession session) {
  if (session.directories.empty()) return;
  spdlog::warn("{} held {} directories when its session ended; its last changes there may be lost",
               session.clientName, session.directories.size());
  if (sessions_.size() >= kSessionsMax) dropOldest();
  const EndedSession& added = sessions_.emplace_back(std::move(session));
  for (const InodeId directory : added.directories) guards_.add(&added.clientName, directory);
}

void AbandonedHolds::expire(kj::TimePoint now) {
  while (!sessions_.empty() && sessions_.front().endedAt + kLifetime <= now) dropOldest();
}

void AbandonedHolds::dropOldest() {
  for (const InodeId directory : sessions_.front().directories)
    guards_.remove(&sessions_.front().clientName, directory);
  sessions_.pop_front();
}

std::vector<AbandonedHolds::EndedSession> AbandonedHolds::latest(size_t most) {
  std::vector<EndedSession> found;
  for (auto each = sessions_.rbegin(); each != sessions_.rend() && found.size() < most; ++each) {
    std::erase_if(each->directories, [&](InodeId directory) {
      if (guards_.hasName(directory)) return false;
      guards_.remove(&each->clientName, directory);
      return true;
    });
    if (!each->directories.empty()) found.push_back(*each);
  }
  return found;
}

}  // namespace trainfs::mds
