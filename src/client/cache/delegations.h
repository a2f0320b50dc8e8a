// Which inodes are kept by the delegation of which directory, for a directory that is recalled as a
// whole. Any thread.
#pragma once

#include <memory>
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
  // The inodes that a recall of the directory covers. While the result lives, a further recall
  // covers them too, although they have left the delegation.
  using Recalled = std::shared_ptr<const std::vector<InodeId>>;
  Recalled recall(InodeId directory) {
    Shard& shard = shards_.of(directory);
    const MutexLock lock(shard.mutex);
    std::erase_if(shard.recalled, [](const auto& each) { return each.second.expired(); });
    const auto inodes = std::make_shared<std::vector<InodeId>>();
    const auto kept = shard.inodes.find(directory);
    if (kept != shard.inodes.end()) inodes->assign(kept->second.begin(), kept->second.end());
    if (const Recalled earlier = std::exchange(shard.recalled[directory], inodes).lock())
      for (const InodeId inode : *earlier)
        if (kept == shard.inodes.end() || !kept->second.contains(inode)) inodes->push_back(inode);
    return inodes;
  }

 private:
  struct Shard {
    Mutex mutex;
    ByDirectory inodes GUARDED_BY(mutex);
    std::unordered_map<InodeId, Recalled::weak_type> recalled GUARDED_BY(mutex);
  };
  Stripes<Shard> shards_;  // by directory
};

}  // namespace trainfs::client
