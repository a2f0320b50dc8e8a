#include "fuse_client/names/moved_directories.h"

namespace trainfs::client {

void MovedDirectories::add(Entry entry) {
  const std::lock_guard lock(mutex_);
  if (parents_.size() < kDirectoriesMax)
    parents_.try_emplace(entry.directory, Parents{.current = entry.parent});
}

void MovedDirectories::forget(InodeId directory) {
  const std::lock_guard lock(mutex_);
  parents_.erase(directory);
}

std::optional<MovedDirectories::Move> MovedDirectories::find(Entry entry,
                                                             Clock::time_point receivedAt) {
  const std::lock_guard lock(mutex_);
  const auto found = parents_.find(entry.directory);
  if (found == parents_.end()) return std::nullopt;
  const Parents& parents = found->second;
  if (parents.current != entry.parent) return Move{parents.current};
  if (receivedAt < parents.retriesEndAt) return Move{parents.previous, true};
  return std::nullopt;
}

void MovedDirectories::replied(Entry entry, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  const auto found = parents_.find(entry.directory);
  if (found != parents_.end() && found->second.current != entry.parent)
    found->second = {entry.parent, found->second.current, now + kRetryTime};
}

}  // namespace trainfs::client
