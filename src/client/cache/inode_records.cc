// The part of Inodes that keeps the kernel's lookups in records, and restores them from there.
#include <sys/stat.h>

#include <algorithm>
#include <future>
#include <thread>

#include "client/cache/inodes.h"

namespace trainfs::client {

namespace {

// The mount pauses while this runs, and the kernel may know millions of inodes.
template <typename Work>
void splitAmongThreads(size_t inodes, Work work) {
  constexpr size_t kInodesPerThread = 20'000, kThreadsMax = 16;
  const size_t parts = std::clamp<size_t>(
      std::min<size_t>(inodes / kInodesPerThread, std::thread::hardware_concurrency()), 1,
      kThreadsMax);
  std::vector<std::future<void>> others;
  for (size_t part = 1; part < parts; ++part)
    others.push_back(std::async(std::launch::async | std::launch::deferred, work, part, parts));
  work(0, parts);
  for (auto& other : others) other.get();
}

}  // namespace

void Inodes::recordLookups(Recorded<LookupRecord>& record, InodeId id, uint64_t lookups) {
  if (lookups == 0) {
    record = {};
  } else if (record) {
    record->lookups = lookups;
    record->inherited = std::min(record->inherited, lookups);
  } else {
    record = {records_, {.inode = id, .lookups = lookups}};
  }
}

bool Inodes::hasOnlyInheritedLookups(InodeId id) {
  const auto allInherited = [](const Recorded<LookupRecord>& record) {
    return record && record->inherited == record->lookups;
  };
  auto& shard = shardOf(id);
  const std::lock_guard lock(shard.mutex);
  if (const auto found = shard.inodes.find(id); found != shard.inodes.end()) {
    const MutexLock inner(found->second->mutex);
    return allInherited(found->second->lookupRecord);
  }
  const auto rest = shard.resting.find(id);
  return rest != shard.resting.end() && allInherited(rest->second.record);
}

void Inodes::recordLeases() {
  const auto record = [](Shard& shard) {
    const std::lock_guard lock(shard.mutex);
    for (const auto& [id, rest] : shard.resting)
      if (rest.record) rest.record->lease = rest.lease;
    for (const auto& [id, inode] : shard.inodes) {
      const MutexLock inner(inode->mutex);
      if (!inode->lookupRecord) continue;
      inode->lookupRecord->lease = inode->lease;
      if (S_ISDIR(inode->attributes.mode)) inode->lookupRecord->parent = inode->parent;
    }
  };
  splitAmongThreads(records_->count(RecordKind::kLookup), [&](size_t part, size_t parts) {
    for (size_t shard = part; shard < kShards; shard += parts) record(shards_.at(shard));
  });
}

// Each inode begins as a resting one without attributes, so its next use asks the MDS.
std::vector<InodeId> Inodes::inheritLookups(bool withLeases) {
  std::array<std::vector<Recorded<LookupRecord>>, kShards> byShard;
  // Inodes with their delegations. Those of one directory are in the same group.
  std::array<std::vector<std::pair<InodeId, InodeId>>, kShards> byLease;
  std::vector<InodeId> uncovered{root_};
  std::vector<std::pair<InodeId, InodeId>> parents;
  for (auto& record : records_->take<LookupRecord>()) {
    const InodeId id = record->inode;
    record->inherited = record->lookups;
    if (!withLeases) record->lease = record->parent = kNoInode;
    if (record->parent != kNoInode) parents.emplace_back(id, record->parent);
    if (record->lease != kNoInode)
      byLease.at(std::hash<InodeId>{}(record->lease) % kShards).emplace_back(id, record->lease);
    else if (withLeases)
      uncovered.push_back(id);
    byShard.at(&shardOf(id) - shards_.data()).push_back(std::move(record));
  }
  const auto restore = [&](size_t index) {
    auto& resting = shards_.at(index).resting;
    resting.reserve(byShard.at(index).size());
    for (auto& record : byShard.at(index)) {
      const LookupRecord found = *record;
      resting[found.inode] = {
          .lookups = found.lookups, .lease = found.lease, .record = std::move(record)};
    }
    Delegations::ByDirectory covered;
    for (const auto& [id, lease] : byLease.at(index)) covered[lease].insert(id);
    delegations_.addAll(std::move(covered));
  };
  splitAmongThreads(records_->count(RecordKind::kLookup), [&](size_t part, size_t parts) {
    for (size_t index = part; index < kShards; index += parts) restore(index);
  });
  obtain(root_);
  for (const auto& [id, parent] : parents) setParent(*obtain(id), parent);
  return withLeases ? uncovered : std::vector<InodeId>();
}

}  // namespace trainfs::client
