// Which inodes are kept by the delegation of which directory, for a directory that is recalled as a
// whole. Any thread.
#pragma once

#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "client/base/striped_mutex.h"
#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::client {

class Delegations {
 public:
  // The inode is kept by `to` instead of `from`; none: by no delegation.
  // The new entry comes first, so that a concurrent recall finds the inode under one of the two.
  void move(InodeId inode, InodeId from, InodeId to) {
    if (from == to) return;
    if (to != kNoInode) {
      Shard& shard = shards_.of(to);
      const MutexLock lock(shard.mutex);
      shard.inodes[to].insert(inode);
    }
    if (from == kNoInode) return;
    Shard& shard = shards_.of(from);
    const MutexLock lock(shard.mutex);
    if (auto old = shard.inodes.find(from); old != shard.inodes.end()) {
      old->second.erase(inode);
      if (old->second.empty()) shard.inodes.erase(old);
    }
  }
  using ByDirectory = std::unordered_map<InodeId, std::unordered_set<InodeId>>;
  // For directories that have no inodes here yet.
  void addAll(ByDirectory inodes) {
    while (!inodes.empty()) {
      auto directory = inodes.extract(inodes.begin());
      Shard& shard = shards_.of(directory.key());
      const MutexLock lock(shard.mutex);
      shard.inodes.insert(std::move(directory));
    }
  }
  std::vector<InodeId> inodesOf(InodeId directory) const {
    Shard& shard = shards_.of(directory);
    const MutexLock lock(shard.mutex);
    auto found = shard.inodes.find(directory);
    if (found == shard.inodes.end()) return {};
    return {found->second.begin(), found->second.end()};
  }

 private:
  struct Shard {
    Mutex mutex;
    ByDirectory inodes GUARDED_BY(mutex);
  };
  mutable Stripes<Shard> shards_;  // by directory
};

}  // namespace trainfs::client
