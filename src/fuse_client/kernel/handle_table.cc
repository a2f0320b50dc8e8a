#include "fuse_client/kernel/handle_table.h"

#include <utility>

#include <sys/random.h>

namespace trainfs::client {

void HandleTable::add(uint64_t number, Entry entry) {
  Shard& shard = shardOf(number);
  const std::lock_guard lock(shard.mutex);
  shard.entries.emplace(number, std::move(entry));
}

KernelHandle* HandleTable::file(uint64_t number) {
  Shard& shard = shardOf(number);
  const std::lock_guard lock(shard.mutex);
  const auto found = shard.entries.find(number);
  return found == shard.entries.end() ? nullptr : found->second.file.get();
}

std::shared_ptr<ops::DirectoryReader> HandleTable::directory(uint64_t number) {
  Shard& shard = shardOf(number);
  const std::lock_guard lock(shard.mutex);
  const auto found = shard.entries.find(number);
  return found == shard.entries.end() ? nullptr : found->second.directory;
}

HandleTable::Entry HandleTable::take(uint64_t number) {
  Shard& shard = shardOf(number);
  const std::lock_guard lock(shard.mutex);
  auto node = shard.entries.extract(number);
  return node ? std::move(node.mapped()) : Entry{};
}

void HandleTable::updateRecords(const std::function<void(const Entry&)>& update) {
  for (Shard& shard : shards_) {
    const std::lock_guard lock(shard.mutex);
    for (const auto& [number, entry] : shard.entries)
      if (entry.record) update(entry);
  }
}

uint64_t HandleTable::offer(uint64_t number) {
  uint64_t secret = 0;
  if (getrandom(&secret, sizeof secret, 0) != sizeof secret) return 0;
  Shard& shard = shardOf(number);
  const std::lock_guard lock(shard.mutex);
  const auto found = shard.entries.find(number);
  if (found == shard.entries.end() || !found->second.file) return 0;
  if (found->second.cloneSecret == 0) found->second.cloneSecret = secret;
  return found->second.cloneSecret;
}

InodeId HandleTable::offered(uint64_t number, uint64_t secret) {
  const auto file = offeredToRead(number, secret);
  return file ? file->first.inode->id : kNoInode;
}

std::optional<std::pair<ops::FileHandle, int>> HandleTable::offeredToRead(uint64_t number,
                                                                          uint64_t secret) {
  Shard& shard = shardOf(number);
  const std::lock_guard lock(shard.mutex);
  const auto found = shard.entries.find(number);
  if (found == shard.entries.end() || secret == 0 || found->second.cloneSecret != secret)
    return std::nullopt;
  return std::pair(found->second.file->file, found->second.file->openFlags);
}

}  // namespace trainfs::client
