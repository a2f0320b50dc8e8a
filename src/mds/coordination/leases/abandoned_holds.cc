#include "mds/coordination/leases/abandoned_holds.h"

#include <utility>

#include "mds/state/namespace/inodes.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

void AbandonedHolds::add(EndedSession session) {
  if (session.directories.empty()) return;
  spdlog::warn("{} held {} directories when its session ended; its last changes there may be lost",
               session.clientName, session.directories.size());
  if (sessions_.size() >= kSessionsMax) dropOldest();
  const EndedSession& added = sessions_.emplace_back(std::move(session));
  for (const InodeId directory : added.directories) {
    if (!guards_.contains(directory)) tree_.add(directory);
    guards_[directory].sessions.insert(&added);
    guards_[directory].refused.clear();
  }
}

void AbandonedHolds::expire(kj::TimePoint now) {
  while (!sessions_.empty() && sessions_.front().endedAt + kLifetime <= now) dropOldest();
}

void AbandonedHolds::dropOldest() {
  for (const InodeId directory : sessions_.front().directories)
    unguard(sessions_.front(), directory);
  sessions_.pop_front();
}

void AbandonedHolds::unguard(const EndedSession& session, InodeId directory) {
  const auto found = guards_.find(directory);
  if (found == guards_.end()) return;
  found->second.sessions.erase(&session);
  if (!found->second.sessions.empty()) return;
  guards_.erase(found);
  tree_.remove(directory);
}

bool AbandonedHolds::exists(InodeId directory) const {
  const auto record = findIntactInode(*store_.snapshot(), directory);
  return record && record->attributes.links != 0;
}

bool AbandonedHolds::admitRename(InodeId top, const std::string& clientName) {
  bool isAdmitted = true;
  const auto directories = tree_.within(top);
  for (const InodeId directory : directories) {
    Guard& guard = guards_.at(directory);
    if (!guard.refused.insert(top).second) continue;
    for (const EndedSession* session : guard.sessions) {
      if (!isAdmitted || session->clientName == clientName || !exists(directory)) continue;
      isAdmitted = false;
      spdlog::warn(
          "the rename of directory {:#x} by {} fails once with EIO: {} held directory {:#x} in "
          "that tree when its session ended, so changes may be lost; check the files, then repeat "
          "the rename",
          top.value, clientName, session->clientName, directory.value);
    }
  }
  if (!isAdmitted) return false;
  for (const InodeId directory : directories) {
    guards_.erase(directory);
    tree_.remove(directory);
  }
  return true;
}

std::vector<AbandonedHolds::EndedSession> AbandonedHolds::latest(size_t most) {
  std::vector<EndedSession> found;
  for (auto each = sessions_.rbegin(); each != sessions_.rend() && found.size() < most; ++each) {
    std::erase_if(each->directories, [&](InodeId directory) {
      if (exists(directory)) return false;
      unguard(*each, directory);
      return true;
    });
    if (!each->directories.empty()) found.push_back(*each);
  }
  return found;
}

}  // namespace trainfs::mds
