// A cache above the client library: the kernel's caches for a mount, or a cache of the program that
// links the library. The client invalidates it before it acknowledges a recall.
//
// The client reports what other clients change. The upper cache applies its own writes and
// mutations itself, and must not store the result of a lookup that one of them has overtaken.
#pragma once

#include <functional>
#include <utility>

#include "client/cache/inodes.h"

namespace trainfs::client {

// Called on any thread, also from within a call into the library, so a method must not take a lock
// that is held around such calls. No method may block. `done` may run on any thread, also before
// the method returns.
class UpperCache {
 public:
  virtual ~UpperCache() = default;

  // Drops the listed attributes, pages and directory entries, then calls `done`. Dirty pages are
  // written back first. An empty name means a whole directory.
  virtual void invalidate(Inodes::Stale stale, std::function<void()> done) = 0;
  virtual void invalidateAll(std::function<void()> done) = 0;
  // Drops the inode's pages and attributes soon. Nothing waits for it.
  virtual void invalidatePagesLater(InodeId inode) = 0;
  // Raises the size that limits mappings of the file, then calls `done`.
  virtual void extend(InodeId inode, uint64_t sizeBytes, std::function<void()> done) { done(); }
  // Drops the inode's ACLs at once, including one that a reply in flight is about to deliver.
  virtual void invalidateAcls(InodeId inode) = 0;
  // The MDS refuses the client's key, or the key has other restrictions. An invalidateAll() goes
  // with it, so this is only for a cache that ignores those.
  virtual void rightsChanged() {}

  void invalidateAttributes(InodeId inode, std::function<void()> done) {
    invalidate({.attributes = {inode}}, std::move(done));
  }
  void invalidatePages(InodeId inode, std::function<void()> done) {
    invalidate({.data = {inode}}, std::move(done));
  }
};

// For programs that read through the client's own caches alone.
class NoUpperCache final : public UpperCache {
  void invalidate(Inodes::Stale, std::function<void()> done) override { done(); }
  void invalidateAll(std::function<void()> done) override { done(); }
  void invalidatePagesLater(InodeId) override {}
  void invalidateAcls(InodeId) override {}
};

}  // namespace trainfs::client
