// A cache above the client library: the kernel's caches for a mount, or a cache of the program that
// links the library. The client invalidates it before it acknowledges a recall.
#pragma once

#include <functional>
#include <utility>

#include "client/cache/inodes.h"

namespace trainfs::client {

// Called from any of the client's threads. No method may block. `done` may run on any thread, also
// before the method returns.
class UpperCache {
 public:
  virtual ~UpperCache() = default;

  // Drops the listed attributes, pages and directory entries, then calls `done`.
  virtual void invalidate(Inodes::Stale stale, std::function<void()> done) = 0;
  virtual void invalidateAll(std::function<void()> done) = 0;
  // Drops the inode's pages and attributes soon. Nothing waits for it.
  virtual void invalidatePagesLater(InodeId inode) = 0;
  // Drops the inode's ACLs at once, including one that a reply in flight is about to deliver.
  virtual void invalidateAcls(InodeId inode) = 0;
  // From now on, every cached directory entry is looked up again before its next use.
  virtual void expireNames() = 0;
  // A cache that returns true must pass every entry that it receives to Client::admitName().
  virtual bool cachesNames() const = 0;

  void invalidateAttributes(InodeId inode, std::function<void()> done) {
    invalidate({.attributes = {inode}}, std::move(done));
  }
  // Also writes back dirty pages, and drops the attributes.
  void invalidatePages(InodeId inode, std::function<void()> done) {
    invalidate({.data = {inode}}, std::move(done));
  }
};

}  // namespace trainfs::client
