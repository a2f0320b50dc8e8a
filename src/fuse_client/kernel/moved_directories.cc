#include "fuse_client/kernel/moved_directories.h"

namespace trainfs::client {

void MovedDirectories::add(Entry entry) {
  Shard& shard = shards_.of(entry.directory);
  const MutexLock lock(shard.mutex);
  if (shard.parents.size() < kDirectoriesMax / Stripes<Shard>::kCount)
    shard.parents.try_emplace(entry.directory, Parents{.current = entry.parent});
}

void MovedDirectories::forget(InodeId directory) {
  Shard& shard = shards_.of(directory);
  const MutexLock lock(shard.mutex);
  shard.parents.erase(directory);
}

std::optional<MovedDirectories::Move> MovedDirectories::find(Entry entry, int thread,
                                                             Clock::time_point receivedAt) {
  Shard& shard = shards_.of(entry.directory);
  const MutexLock lock(shard.mutex);
  const auto found = shard.parents.find(entry.directory);
  if (found == shard.parents.end()) return std::nullopt;
  Parents& parents = found->second;
  if (parents.current != entry.parent) return Move{parents.current};
  if (receivedAt >= parents.retriesEndAt) return std::nullopt;
  const bool isSecondAttempt = thread != 0 && thread == parents.firstThread;
  if (isSecondAttempt) parents.firstThread = 0;
  return Move{parents.previous, true, isSecondAttempt};
}

void MovedDirectories::replied(Entry entry, int thread, Clock::time_point now) {
  Shard& shard = shards_.of(entry.directory);
  const MutexLock lock(shard.mutex);
  const auto found = shard.parents.find(entry.directory);
  if (found != shard.parents.end() && found->second.current != entry.parent)
    found->second = {entry.parent, found->second.current, now + kRetryTime, thread};
}

void MovedDirectories::noteLookup(int thread) {
  auto& slot = slotOf(thread);
  if (slot.load(std::memory_order_relaxed) != thread) slot = thread;
}

std::vector<int> MovedDirectories::otherLookupThreads(int thread) {
  int expected = thread;
  slotOf(thread).compare_exchange_strong(expected, 0);
  std::vector<int> threads;
  for (const auto& slot : lookupThreads_)
    if (const int other = slot; other != 0) threads.push_back(other);
  return threads;
}

}  // namespace trainfs::client
